package shim;

import org.junit.platform.engine.*;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.*;
import org.junit.platform.launcher.core.*;

import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;

/**
 * Main RESULTS LIST: runs each line of the list, `CLASS[#METHOD_PATTERN] [LANE]`, and appends to
 * RESULTS/results.tsv. Methods run side by side, except those that share a lane. A test that fails,
 * and is not in RESULTS/listed, gets a second try alone at the end.
 */
public class Main {
    record Unit(String name, String id, String lane) {}

    record Retry(Unit unit, String id, Throwable error) {}

    /** With more failures, something is broken, and repeating them one by one would take hours. */
    static final int RETRIES_MAX = 60;

    static Path results;
    static Set<String> listed;
    static final Queue<Retry> retries = new ArrayBlockingQueue<>(RETRIES_MAX);
    static final PrintStream console = System.out;
    static final List<Unit> waiting = new LinkedList<>();
    static final Set<String> busyLanes = new HashSet<>();
    static boolean allListed;

    public static void main(String[] args) throws Exception {
        results = Files.createDirectories(Path.of(args[0]));
        Files.createDirectories(results.resolve("failures"));
        listed = Set.copyOf(Files.readAllLines(results.resolve("listed")));
        System.setOut(Test.dispatchers[0]);
        System.setErr(Test.dispatchers[1]);
        Runtime.getRuntime()
                .addShutdownHook(
                        new Thread(
                                () ->
                                        ProcessHandle.current()
                                                .children()
                                                .forEach(ProcessHandle::destroyForcibly)));
        List<Thread> workers = new ArrayList<>();
        for (int i = Integer.parseInt(System.getenv().getOrDefault("SUITE_WORKERS", "8"));
                i > 0;
                i--) workers.add(new Thread(Main::work, "suite-" + i));
        workers.forEach(Thread::start);
        Launcher launcher = LauncherFactory.create();
        for (String line : Files.readAllLines(Path.of(args[1]))) {
            if (line.isBlank() || line.startsWith("#")) continue;
            String[] words = line.trim().split("\\s+"), name = words[0].split("#");
            try {
                TestPlan plan = launcher.discover(request(DiscoverySelectors.selectClass(name[0])));
                for (TestIdentifier root : plan.getRoots())
                    for (TestIdentifier it : plan.getDescendants(root))
                        if (it.getSource().orElse(null) instanceof MethodSource method
                                && (name.length < 2 || method.getMethodName().matches(name[1]))) {
                            Unit unit =
                                    new Unit(
                                            name[0] + "#" + method.getMethodName(),
                                            it.getUniqueId(),
                                            words.length > 1 ? words[1] : null);
                            synchronized (waiting) {
                                while (waiting.stream().filter(other -> other.lane == null).count()
                                        > 20) waiting.wait(1000);
                                waiting.add(unit);
                                waiting.notifyAll();
                            }
                        }
            } catch (Throwable error) {
                record("unloadable", name[0] + "#*", "", 0, "", error, "");
            }
        }
        synchronized (waiting) {
            allListed = true;
            waiting.notifyAll();
        }
        for (Thread worker : workers) worker.join();
        for (Retry retry : retries) run(launcher, retry.unit, retry.id, retry.error);
        System.exit(0);
    }

    static LauncherDiscoveryRequest request(DiscoverySelector selector) {
        return LauncherDiscoveryRequestBuilder.request()
                .selectors(selector)
                .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                .configurationParameter(
                        "junit.jupiter.params.displayname.default",
                        "{displayName}.{argumentsWithNames}")
                .configurationParameter("junit.jupiter.execution.timeout.default", "240 s")
                .build();
    }

    static Unit take() throws InterruptedException {
        synchronized (waiting) {
            while (!(allListed && waiting.isEmpty())) {
                for (Iterator<Unit> each = waiting.iterator(); each.hasNext(); ) {
                    Unit unit = each.next();
                    if (unit.lane == null || busyLanes.add(unit.lane)) {
                        each.remove();
                        return unit;
                    }
                }
                waiting.wait(1000);
            }
            return null;
        }
    }

    static void work() {
        Launcher launcher = LauncherFactory.create();
        while (true) {
            Unit unit;
            try {
                if ((unit = take()) == null) return;
            } catch (InterruptedException late) {
                continue;
            }
            run(launcher, unit, unit.id, null);
            synchronized (waiting) {
                busyLanes.remove(unit.lane);
                waiting.notifyAll();
            }
        }
    }

    /** `before` is the error of the first try, if this is the second. */
    static void run(Launcher launcher, Unit unit, String id, Throwable before) {
        Test test = new Test();
        test.name = unit.name.substring(unit.name.lastIndexOf('.') + 1);
        if (before != null) test.goesOn = Thread.currentThread();
        Test.running.set(test);
        try {
            launcher.execute(
                    request(DiscoverySelectors.selectUniqueId(id)), listener(unit, test, before));
        } catch (Throwable error) {
            record("unloadable", unit.name, "", 0, "", error, "");
        }
        test.nodes.forEach(Node::discard);
        Thread.interrupted();
    }

    static TestExecutionListener listener(Unit unit, Test test, Throwable before) {
        return new TestExecutionListener() {
            long began;
            int nodesBefore;

            @Override
            public void executionStarted(TestIdentifier it) {
                began = System.nanoTime();
                nodesBefore = test.nodes.size();
            }

            @Override
            public void executionSkipped(TestIdentifier it, String reason) {
                record("disabled", unit.name, "", 0, reason, null, "");
            }

            @Override
            public void executionFinished(TestIdentifier it, TestExecutionResult result) {
                Throwable error = result.getThrowable().orElse(null);
                if (!it.isTest() && error == null) return;
                StringBuilder logs = new StringBuilder();
                if (error != null) test.unequal.add(error);
                if (!test.unequal.isEmpty()) error = test.unequal.remove(0);
                for (Throwable later : test.unequal) logs.append("then ").append(trace(later));
                if (before != null) logs.append("first try ").append(trace(before));
                if (before != null && error == null) test.notes.add("second-try");
                test.unequal.clear();
                logs.append("--- output\n").append(test.output);
                for (Node node : test.nodes) logs.append(node.report());
                if (test.nodes.isEmpty() && System.getProperty("suite.stock") == null)
                    test.notes.add("no-broker");
                String notes = String.join(" ", test.notes);
                String status =
                        error == null
                                ? "passed"
                                : result.getStatus() == TestExecutionResult.Status.ABORTED
                                        ? "disabled"
                                        : notes.contains("internal:") ? "internal" : "failed";
                String variant =
                        it.getDisplayName()
                                .replaceFirst("^\\w+(\\(.*?\\))?[. ]?", "")
                                .replaceAll("Type=Raft-|,? ?MetadataVersion=.*|,? *$", "");
                boolean isListed =
                        listed.contains(test.name) || listed.contains(test.name + " " + variant);
                boolean mayRetry =
                        status.equals("failed")
                                && before == null
                                && !isListed
                                && it.isTest()
                                && !notes.contains("panic");
                if (!mayRetry || !retries.offer(new Retry(unit, it.getUniqueId(), error)))
                    record(
                            status,
                            unit.name,
                            variant,
                            (System.nanoTime() - began) / 1_000_000_000,
                            notes,
                            error,
                            logs.toString());
                for (Node node :
                        test.nodes.subList(nodesBefore, test.nodes.size()).toArray(Node[]::new)) {
                    node.discard();
                    test.nodes.remove(node);
                }
                test.notes.clear();
                test.output.reset();
            }
        };
    }

    static String trace(Throwable error) {
        StringWriter trace = new StringWriter();
        if (error != null) error.printStackTrace(new PrintWriter(trace));
        return trace.toString().replaceAll("\tat (java.base|org.junit|scala|shim.Test).*\n", "");
    }

    static synchronized void record(
            String status,
            String name,
            String variant,
            long seconds,
            String notes,
            Throwable error,
            String logs) {
        String type = name.split("#")[0], problem = "";
        boolean interrupted = Thread.interrupted();
        try {
            if (error != null) {
                Throwable cause = error;
                while (cause.getCause() != null) cause = cause.getCause();
                problem =
                        Arrays.stream(error.getStackTrace())
                                        .filter(it -> it.getClassName().startsWith(type))
                                        .findFirst()
                                        .map(it -> "line " + it.getLineNumber() + ": ")
                                        .orElse("")
                                + error
                                + (cause == error ? "" : " <- " + cause);
                problem =
                        problem.replaceAll("\\b(org|java|kafka)(\\.[a-z0-9]+)*\\.(?=[A-Z])", "")
                                .replaceAll("\\s+", " ");
            }
            if (status.equals("failed")
                    || status.equals("unloadable")
                    || notes.matches(".*(panic|second-try).*")) {
                String file =
                        name.substring(type.lastIndexOf('.') + 1).replaceAll("\\W", "-") + ".txt";
                Files.writeString(
                        results.resolve("failures").resolve(file),
                        "=== " + variant + "\n" + trace(error) + logs,
                        StandardOpenOption.CREATE,
                        StandardOpenOption.APPEND);
            }
            String line =
                    String.join(
                            "\t",
                            status,
                            name,
                            variant.replaceAll("\\s+", " "),
                            "" + seconds,
                            notes.replaceAll("\\s+", " "),
                            problem.substring(0, Math.min(500, problem.length())));
            Files.writeString(
                    results.resolve("results.tsv"),
                    line + "\n",
                    StandardOpenOption.CREATE,
                    StandardOpenOption.APPEND);
            console.println(line);
        } catch (IOException failure) {
            failure.printStackTrace(console);
        }
        if (interrupted) Thread.currentThread().interrupt();
    }
}
