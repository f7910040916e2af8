package shim;

import kafka.server.*;

import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.server.common.MetadataVersion;

import java.io.*;
import java.net.*;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;

/**
 * One Ringlane process, which stands for the BrokerServer and the ControllerServer of one
 * SharedServer.
 */
public class Node {
    /**
     * Sessions belong to the shard of their connection. These tests use several connections, and
     * would pass by chance.
     */
    static final String ON_ONE_SHARD =
            "FetchRequestTest#.*(Session|IncrementalFetch).*|.*#testShareSessionEvictedOnConnectionDrop";

    static final Map<SharedServer, Node> all = new ConcurrentHashMap<>();
    static final Set<Integer> superuserPorts = ConcurrentHashMap.newKeySet();
    static final String AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    static final String LOGIN =
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"shim\""
                + " password=\"shim\" user_shim=\"shim\";";

    final Test test = Test.current();
    final SharedServer shared;
    final KafkaConfig config;
    final int id;
    final Ports ports;
    final boolean isBroker;
    final Views views = new Views(this);
    volatile ControllerServer controller;
    volatile Process process;
    volatile boolean ready, stopping, authorizes, anonymousIsClient;
    boolean discarded;
    Path file;
    int ownPort;
    Socket link;

    Node(SharedServer shared) {
        this.shared = shared;
        config = shared.brokerConfig();
        id = shared.nodeId();
        ports = shared.socketFactory() instanceof Ports given ? given : new Ports();
        isBroker = config.originals().get("process.roles").toString().contains("broker");
        test.nodes.add(this);
    }

    /** Every public method of BrokerServer and ControllerServer ends here. */
    public static Object call(Object server, SharedServer shared, String name, Object[] args)
            throws Exception {
        Node node = all.computeIfAbsent(shared, Node::new);
        if (server instanceof ControllerServer it) node.controller = it;
        switch (name) {
            case "startup" -> node.start();
            case "shutdown" -> node.stop();
            case "awaitShutdown" -> {
                if (node.process != null) node.process.waitFor();
            }
            case "isShutdown" -> {
                return !node.lives();
            }
            case "brokerState" -> {
                return node.lives()
                        ? BrokerState.RUNNING
                        : node.process == null
                                ? BrokerState.NOT_RUNNING
                                : BrokerState.SHUTTING_DOWN;
            }
            case "boundPort" -> {
                return node.ports.port(((ListenerName) args[0]).value());
            }
            default -> {
                return node.views.part(name);
            }
        }
        return null;
    }

    boolean lives() {
        return ready && process.isAlive();
    }

    List<String> directories() {
        var all = new LinkedHashSet<>(isBroker ? config.logDirs() : List.<String>of());
        all.add(config.metadataLogDir());
        return List.copyOf(all);
    }

    Map<String, String> settings() throws Exception {
        Map<String, String> set =
                new TreeMap<>(
                        Map.of(
                                "ringlane.shards",
                                isBroker && !test.name.matches(ON_ONE_SHARD)
                                        ? System.getenv().getOrDefault("CLIENTS_SHARDS", "2")
                                        : "1",
                                "ringlane.shards.pinned",
                                "false",
                                "ringlane.journal.preallocate",
                                "false",
                                "ringlane.disk.reserve.bytes",
                                "0",
                                "ringlane.disk.timeout.ms",
                                "60000",
                                "ringlane.metrics.listener",
                                "",
                                "ringlane.console.listener",
                                "",
                                "ringlane.cluster.id",
                                shared.clusterId(),
                                "broker.session.timeout.ms",
                                "9000",
                                "broker.heartbeat.interval.ms",
                                "1000"));
        set.put(
                "ringlane.journal.file.bytes",
                ""
                        + Math.max(
                                4 << 20,
                                Math.min(
                                        1 << 28, 2L * config.getInt("message.max.bytes") + 65536)));
        config.originals()
                .forEach(
                        (key, value) ->
                                set.put(
                                        key,
                                        value
                                                        instanceof
                                                        org.apache.kafka.common.config.types
                                                                                .Password
                                                                        secret
                                                ? secret.value()
                                                : value instanceof Class<?> type
                                                        ? type.getName()
                                                        : value instanceof Collection<?> list
                                                                ? list.stream()
                                                                        .map(Object::toString)
                                                                        .collect(
                                                                                Collectors.joining(
                                                                                        ","))
                                                                : String.valueOf(value)));
        set.keySet()
                .removeIf(
                        key ->
                                key.startsWith("unstable.")
                                        || key.equals("server.max.startup.time.ms"));
        // Kafka's defaults, on which its tests rely.
        set.putIfAbsent("default.replication.factor", "1");
        set.putIfAbsent("min.insync.replicas", "1");
        set.putIfAbsent("ringlane.retention.by.timestamp", "true");
        set.putIfAbsent("ringlane.crash.confirmation.timeout.ms", "3000");
        set.putIfAbsent("offsets.retention.minutes", "10080");
        set.putIfAbsent("ringlane.share.default.isolation.level", "read_uncommitted");
        set.putIfAbsent("ringlane.share.default.deadletter.topic", "");
        set.putIfAbsent("ringlane.share.default.retry.backoff.ms", "0");
        if (!isBroker) set.putIfAbsent("log.dirs", config.metadataLogDir());

        anonymousIsClient =
                set.getOrDefault("principal.builder.class", "")
                        .contains("AbstractAuthorizerIntegrationTest");
        if (anonymousIsClient) set.remove("principal.builder.class");
        for (String key : List.copyOf(set.keySet()))
            if (key.matches(".*(\\.class|\\.class\\.name|\\.reporters|\\.assignors)")
                    && set.get(key)
                            .matches(
                                    ".*\\b(kafka|integration)\\..*(Test|Mock|Custom|NoOp|Local|Grouped|Dummy).*")) {
                test.notes.add("plugin:" + key);
                set.remove(key);
            }
        authorizes = AUTHORIZER.equals(set.get("authorizer.class.name"));

        Map<String, String> protocols = new LinkedHashMap<>();
        config.effectiveListenerSecurityProtocolMap()
                .forEach((name, protocol) -> protocols.put(name.value(), protocol.name));
        for (String key : List.of("listeners", "advertised.listeners"))
            set.computeIfPresent(
                    key,
                    (k, list) ->
                            Stream.of(list.split(","))
                                    .map(String::trim)
                                    .filter(it -> !it.isEmpty())
                                    .map(
                                            it -> {
                                                String name =
                                                        it.substring(0, it.indexOf(':'))
                                                                .toUpperCase(Locale.ROOT);
                                                int colon = it.lastIndexOf(':'),
                                                        port =
                                                                Integer.parseInt(
                                                                        it.substring(colon + 1));
                                                if (port > 0 && key.equals("listeners"))
                                                    ports.set(name, port);
                                                return port > 0
                                                        ? it
                                                        : it.substring(0, colon + 1)
                                                                + ports.port(name);
                                            })
                                    .collect(Collectors.joining(",")));
        List<String> listeners =
                Stream.of(set.get("listeners").split(","))
                        .map(it -> it.split(":")[0].toUpperCase(Locale.ROOT))
                        .toList();
        boolean hasSasl =
                protocols.entrySet().stream()
                        .anyMatch(
                                it ->
                                        it.getValue().startsWith("SASL")
                                                && (listeners.contains(it.getKey())
                                                        || config.controllerListenerNames()
                                                                .contains(it.getKey())));
        String jaas =
                test.jaas != null
                        ? test.jaas
                        : System.getProperty("java.security.auth.login.config");
        if (hasSasl && jaas != null) set.put("ringlane.sasl.jaas.file", jaas);
        if (hasSasl && isBroker)
            set.put("ringlane.metrics.listener", "127.0.0.1:" + ports.port(Counters.PORT));
        if (test.scram != null)
            set.put("ringlane.sasl.scram.initial.users", String.join(",", test.scram));

        // That test's principal builder makes a user of each listener. Here, its client is
        // anonymous and the others log in.
        List<String> logins =
                new ArrayList<>(anonymousIsClient ? List.of("BROKER", "CONTROLLER") : List.of());
        if (anonymousIsClient) {
            set.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
            set.put("sasl.mechanism.controller.protocol", "PLAIN");
            if (isBroker) superuserPorts.add(ports.port("BROKER"));
        }
        // The shim looks at a broker through a plain listener of the test, or else through one of
        // its own.
        String own =
                listeners.stream()
                        .filter(
                                it ->
                                        !authorizes
                                                && "PLAINTEXT".equals(protocols.get(it))
                                                && !config.controllerListenerNames().contains(it))
                        .findFirst()
                        .orElse("SHIM");
        ownPort = ports.port(own);
        if (isBroker && own.equals("SHIM")) {
            for (String key : List.of("listeners", "advertised.listeners"))
                set.computeIfPresent(key, (k, list) -> list + ",SHIM://localhost:" + ownPort);
            protocols.put("SHIM", "PLAINTEXT");
            if (authorizes) logins.add("SHIM");
        }
        for (String name : logins) {
            String prefix = "listener.name." + name.toLowerCase(Locale.ROOT);
            protocols.put(name, "SASL_PLAINTEXT");
            set.put(prefix + ".sasl.enabled.mechanisms", "PLAIN");
            set.put(prefix + ".plain.sasl.jaas.config", LOGIN);
            set.put(prefix + ".plain.connections.max.reauth.ms", "0");
        }
        if (authorizes)
            set.merge("super.users", "User:shim", (theirs, ours) -> theirs + ";" + ours);
        if (!logins.isEmpty() || protocols.containsKey("SHIM"))
            set.put(
                    "listener.security.protocol.map",
                    protocols.entrySet().stream()
                            .map(it -> it.getKey() + ":" + it.getValue())
                            .collect(Collectors.joining(",")));

        if (controller != null)
            controller
                    .socketServerFirstBoundPortFuture()
                    .complete(ports.port(config.controllerListenerNames().get(0)));
        Map<Integer, InetSocketAddress> voters = shared.controllerQuorumVotersFuture().get();
        if (!voters.isEmpty())
            set.put(
                    "controller.quorum.voters",
                    voters.entrySet().stream()
                            .map(it -> it.getKey() + "@localhost:" + it.getValue().getPort())
                            .collect(Collectors.joining(",")));
        return set;
    }

    synchronized void start() throws Exception {
        if (lives() || discarded) return;
        for (String directory : directories()) { // The harness has formatted them for Kafka.
            Path meta = Path.of(directory, "meta.properties");
            if (Files.exists(meta) && !Files.readString(meta).contains("ringlane."))
                for (File it : new File(directory).listFiles()) Utils.delete(it);
        }
        boolean isFirst = file == null;
        if (isFirst) file = Files.createTempFile("node" + id + "-", "");
        Properties properties = new Properties();
        properties.putAll(settings());
        try (Writer out = Files.newBufferedWriter(file)) {
            properties.store(out, null);
        }
        stopping = false;
        process =
                new ProcessBuilder(System.getenv("RINGLANE"), "start", "--config", file.toString())
                        .redirectError(ProcessBuilder.Redirect.appendTo(new File(file + ".log")))
                        .start();
        BufferedReader out = process.inputReader();
        for (long end = System.nanoTime() + 90_000_000_000L;
                !out.ready() && process.isAlive() && System.nanoTime() < end; ) Thread.sleep(20);
        if (!out.ready()) {
            stopping = true;
            String[] log = log().split("\n");
            boolean hangs = process.isAlive();
            process.destroyForcibly();
            throw new IllegalStateException(
                    "node "
                            + id
                            + (hangs ? " is not ready: " : " does not start: ")
                            + log[log.length - 1]);
        }
        ready = true;
        if (!isBroker) return;
        for (int i = 0; i < 600 && views.metadata().brokers().find(id) == null; i++)
            Thread.sleep(50);
        if (isFirst) lowerFeatures();
        // Kafka's harness waits until the controllers have registered. Ringlane's do so in a new
        // cluster's first seconds.
        if (test.name.startsWith("BootstrapControllers"))
            for (Node node : cluster().toList())
                for (int i = 0;
                        i < 200 && !(node.ready && node.log().contains("is finalized"));
                        i++) Thread.sleep(50);
    }

    /**
     * Ringlane has no formatting step, so the feature levels that a test asks for are set once the
     * first broker runs.
     */
    void lowerFeatures() throws Exception {
        Node first = cluster().filter(it -> it.controller != null).findFirst().orElse(null);
        if (first == null || !first.views.firstBroker.compareAndSet(true, false)) return;
        var bootstrap = first.controller.bootstrapMetadata();
        if (bootstrap.metadataVersion().isLessThan(MetadataVersion.LATEST_PRODUCTION))
            test.notes.add("metadata.version:" + bootstrap.metadataVersion());
        Map<String, Short> wanted = new HashMap<>();
        for (var record : bootstrap.records())
            if (record.message() instanceof FeatureLevelRecord it)
                wanted.put(it.name(), it.featureLevel());
        for (var feature : views.features()) {
            short level = wanted.getOrDefault(feature.name(), (short) 0);
            if (feature.name().matches(".*metadata.version|kraft.version")
                    || level >= feature.maxVersionLevel()) continue;
            var request = new UpdateFeaturesRequestData().setTimeoutMs(30000);
            request.featureUpdates()
                    .add(
                            new UpdateFeaturesRequestData.FeatureUpdateKey()
                                    .setFeature(feature.name())
                                    .setMaxVersionLevel(level)
                                    .setUpgradeType((byte) 2));
            UpdateFeaturesResponseData response = ask(request, 2);
            test.notes.add(
                    feature.name() + "=" + level + (response.errorCode() == 0 ? "" : ":refused"));
            for (int i = 0;
                    response.errorCode() == 0
                            && i < 100
                            && views.features().stream().anyMatch(feature::equals);
                    i++) Thread.sleep(50);
        }
    }

    void stop() throws InterruptedException {
        Process running = process;
        if (running == null || !running.isAlive()) return;
        stopping = true;
        running.toHandle().destroy();
        if (!running.waitFor(60, TimeUnit.SECONDS)) {
            test.notes.add("slow-stop:" + id);
            running.destroyForcibly().waitFor();
        }
        ready = false;
    }

    void discard() {
        stopping = discarded = true;
        all.remove(shared);
        ports.byListener.values().forEach(superuserPorts::remove);
        if (process != null) process.destroyForcibly().onExit().join();
        try {
            if (link != null) link.close();
            for (String directory : directories()) Utils.delete(new File(directory));
            if (file != null)
                for (String end : List.of("", ".log")) Files.deleteIfExists(Path.of(file + end));
        } catch (IOException error) {
            error.printStackTrace();
        }
    }

    String log() {
        try {
            return file == null ? "" : new String(Files.readAllBytes(Path.of(file + ".log")));
        } catch (IOException error) {
            return "";
        }
    }

    String report() {
        String log = log();
        if (log.contains("panicked")) test.notes.add("panic:" + id);
        if (process != null && !process.isAlive() && !stopping) test.notes.add("exited:" + id);
        return "--- node " + id + "\n" + log.substring(Math.max(0, log.length() - 20000));
    }

    Stream<Node> cluster() {
        return test.nodes.stream().filter(it -> it.shared.clusterId().equals(shared.clusterId()));
    }

    /** This node if it is a broker, or else a running broker of its cluster. */
    Node broker() {
        return isBroker
                ? this
                : cluster()
                        .filter(it -> it.isBroker && it.lives())
                        .findFirst()
                        .orElseThrow(() -> views.internal("controller-without-brokers"));
    }

    <T extends ApiMessage> T ask(ApiMessage request, int version) {
        Node node = broker();
        synchronized (node.views) {
            for (int attempt = 0; ; attempt++) {
                try {
                    if (node.link == null) {
                        node.link = new Socket("localhost", node.ownPort);
                        node.link.setSoTimeout(60000);
                        node.link.setTcpNoDelay(true);
                        if (node.authorizes) {
                            node.exchange(new SaslHandshakeRequestData().setMechanism("PLAIN"), 1);
                            node.exchange(
                                    new SaslAuthenticateRequestData()
                                            .setAuthBytes("\0shim\0shim".getBytes()),
                                    1);
                        }
                    }
                    return node.exchange(request, version);
                } catch (IOException error) {
                    Utils.closeQuietly(node.link, "link");
                    node.link = null;
                    if (attempt > 0) throw new UncheckedIOException(error);
                }
            }
        }
    }

    @SuppressWarnings("unchecked")
    <T extends ApiMessage> T exchange(ApiMessage request, int version) throws IOException {
        RequestHeader header =
                new RequestHeader(ApiKeys.forId(request.apiKey()), (short) version, "shim", 1);
        ByteBuffer bytes =
                RequestUtils.serialize(
                        header.data(), header.headerVersion(), request, (short) version);
        link.getOutputStream()
                .write(
                        ByteBuffer.allocate(4 + bytes.remaining())
                                .putInt(bytes.remaining())
                                .put(bytes)
                                .array());
        DataInputStream in = new DataInputStream(link.getInputStream());
        byte[] response = new byte[in.readInt()];
        in.readFully(response);
        return (T) AbstractResponse.parseResponse(ByteBuffer.wrap(response), header).data();
    }

    public static void killAllScala(scala.collection.Seq<?> brokers) {
        killAll(scala.jdk.javaapi.CollectionConverters.asJava(brokers).toArray());
    }

    /** Ends the cluster of these brokers at once, when the test is over. */
    public static void killAll(Object[] brokers) {
        Stream.of(brokers)
                .map(it -> all.get(((BrokerServer) it).sharedServer()))
                .filter(Objects::nonNull)
                .limit(1)
                .flatMap(Node::cluster)
                .filter(Node::lives)
                .forEach(
                        node -> {
                            node.stopping = true;
                            node.process.toHandle().destroyForcibly();
                        });
    }

    public static void settleScala(scala.collection.Seq<?> brokers) throws InterruptedException {
        settle(scala.jdk.javaapi.CollectionConverters.asJava(brokers).toArray());
    }

    /** Waits until these brokers have all the metadata that is committed now. */
    public static void settle(Object[] brokers) throws InterruptedException {
        List<Node> nodes =
                Stream.of(brokers)
                        .map(it -> all.get(((BrokerServer) it).sharedServer()))
                        .filter(it -> it != null && it.lives())
                        .toList();
        if (nodes.isEmpty()) return;
        long committed = nodes.get(0).views.quorum().highWatermark();
        for (int i = 0; i < 50; i++) {
            var quorum = nodes.get(0).views.quorum();
            if (Stream.concat(quorum.currentVoters().stream(), quorum.observers().stream())
                    .noneMatch(
                            it ->
                                    it.logEndOffset() < committed
                                            && nodes.stream()
                                                    .anyMatch(node -> node.id == it.replicaId())))
                break;
            Thread.sleep(100);
        }
        Thread.sleep(100);
    }

    /**
     * Ringlane cannot switch eligible leader replicas off. A test that sets its cluster up that way
     * asks for no change instead.
     */
    public static Map<String, FeatureUpdate> keepingElr(Map<String, FeatureUpdate> updates) {
        String name = "eligible.leader.replicas.version";
        if (!updates.keySet().equals(Set.of(name)) || updates.get(name).maxVersionLevel() > 0)
            return updates;
        Test.current().notes.add("elr-stays-on");
        return Map.of(name, new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE));
    }

    /** Makes a client log in if it connects to a listener to which the shim has added SASL. */
    public static AbstractConfig login(AbstractConfig given) {
        String servers = String.valueOf(given.originals().get("bootstrap.servers"));
        if (superuserPorts.stream().noneMatch(port -> servers.contains(":" + port))) return given;
        ConfigDef known =
                new ConfigDef()
                        .define(
                                "security.protocol",
                                ConfigDef.Type.STRING,
                                ConfigDef.Importance.LOW,
                                "")
                        .withClientSaslSupport();
        return new AbstractConfig(
                known,
                Map.of(
                        "security.protocol",
                        "SASL_PLAINTEXT",
                        "sasl.mechanism",
                        "PLAIN",
                        "sasl.jaas.config",
                        LOGIN),
                false);
    }
}
