package shim;

import static java.util.concurrent.CompletableFuture.completedFuture;

import javassist.util.proxy.*;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.message.MetadataResponseData.*;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.*;
import org.apache.kafka.metadata.*;
import org.apache.kafka.server.authorizer.*;
import org.apache.kafka.storage.internals.log.*;
import org.objenesis.ObjenesisStd;

import scala.Option;

import java.io.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.*;

/**
 * Stand-ins for the parts of a broker that tests look at. They answer from requests to that broker,
 * or from its directories. Any other look inside ends the test as "internal".
 */
class Views {
    interface Answers {
        Object to(String method, Object[] args) throws Exception;
    }

    static final Object UNKNOWN = new Object();
    static final Map<Class<?>, Class<?>> subclasses = new ConcurrentHashMap<>();
    static final ObjenesisStd allocator = new ObjenesisStd();

    final Node node;
    final AtomicBoolean firstBroker = new AtomicBoolean(true);
    volatile MetadataResponseData last = new MetadataResponseData();

    Views(Node node) {
        this.node = node;
    }

    Error internal(String what) {
        node.test.notes.add("internal:" + what);
        return new Error("the test reaches into " + what);
    }

    <T> T view(Class<T> type, Answers answers) {
        Object it =
                allocator.newInstance(
                        subclasses.computeIfAbsent(
                                type,
                                base -> {
                                    ProxyFactory factory = new ProxyFactory();
                                    if (base.isInterface())
                                        factory.setInterfaces(new Class<?>[] {base});
                                    else factory.setSuperclass(base);
                                    factory.setFilter(
                                            method ->
                                                    method.getDeclaringClass() != Object.class
                                                            && !method.getName()
                                                                    .matches("equals|hashCode"));
                                    return factory.createClass();
                                }));
        ((Proxy) it)
                .setHandler(
                        (self, method, inherited, args) -> {
                            Object answer =
                                    method.getName().equals("toString")
                                            ? type.getSimpleName()
                                            : answers.to(method.getName(), args);
                            if (answer == UNKNOWN)
                                throw internal(type.getSimpleName() + "." + method.getName());
                            return answer;
                        });
        return type.cast(it);
    }

    Object part(String name) {
        return switch (name) {
            case "socketServer" ->
                    view(
                            kafka.network.SocketServer.class,
                            (method, args) ->
                                    switch (method) {
                                        case "boundPort" ->
                                                node.ports.port(((ListenerName) args[0]).value());
                                        case "config" -> node.config;
                                        default -> UNKNOWN;
                                    });
            case "dataPlaneRequestProcessor" ->
                    view(
                            kafka.server.KafkaApis.class,
                            (method, args) ->
                                    switch (method) {
                                        case "isConsumerGroupProtocolEnabled" ->
                                                node.config
                                                                .getList(
                                                                        "group.coordinator.rebalance.protocols")
                                                                .contains("consumer")
                                                        && features().find("group.version") != null;
                                        case "authorizerPlugin", "metadataCache" -> part(method);
                                        case "brokerId" -> node.id;
                                        default -> UNKNOWN;
                                    });
            case "groupCoordinator" ->
                    view(
                            org.apache.kafka.coordinator.group.GroupCoordinator.class,
                            (method, args) ->
                                    !method.equals("groupMetadataTopicConfigs")
                                            ? UNKNOWN
                                            : new HashMap<>(
                                                    Map.of(
                                                            "cleanup.policy",
                                                            "compact",
                                                            "compression.type",
                                                            "producer",
                                                            "segment.bytes",
                                                            node.config
                                                                    .getInt(
                                                                            "offsets.topic.segment.bytes")
                                                                    .toString())));
            case "tokenCache" ->
                    view(
                            DelegationTokenCache.class,
                            (method, args) -> !method.equals("tokens") ? UNKNOWN : tokens());
            case "metadataCache" -> view(KRaftMetadataCache.class, this::cache);
            case "controller" -> view(Controller.class, this::controller);
            case "replicaManager" -> view(kafka.server.ReplicaManager.class, this::replicas);
            case "logManager" ->
                    view(
                            LogManager.class,
                            (method, args) ->
                                    switch (method) {
                                        case "getLog" ->
                                                args.length > 1 && (Boolean) args[1]
                                                        ? UNKNOWN
                                                        : log((TopicPartition) args[0]);
                                        case "liveLogDirs" ->
                                                node.config.logDirs().stream()
                                                        .map(File::new)
                                                        .toList();
                                        default -> UNKNOWN;
                                    });
            case "authorizerPlugin" ->
                    !node.authorizes
                            ? Option.empty()
                            : Option.apply(
                                    Plugin.wrapInstance(
                                            view(Authorizer.class, this::authorizer),
                                            null,
                                            "authorizer.class.name"));
            default -> throw internal(name);
        };
    }

    /** A stopped broker keeps what it knew last. */
    MetadataResponseData metadata() {
        if (node.broker().lives())
            last =
                    node.ask(
                            new MetadataRequestData()
                                    .setTopics(null)
                                    .setAllowAutoTopicCreation(false),
                            12);
        return last;
    }

    ApiVersionsResponseData.FinalizedFeatureKeyCollection features() {
        return node.<ApiVersionsResponseData>ask(
                        new ApiVersionsRequestData()
                                .setClientSoftwareName("shim")
                                .setClientSoftwareVersion("1"),
                        4)
                .finalizedFeatures();
    }

    DescribeQuorumResponseData.PartitionData quorum() {
        DescribeQuorumResponseData response =
                node.ask(
                        DescribeQuorumRequest.singletonRequest(
                                new TopicPartition("__cluster_metadata", 0)),
                        1);
        return response.topics().isEmpty()
                ? new DescribeQuorumResponseData.PartitionData()
                : response.topics().get(0).partitions().get(0);
    }

    Object tokens() {
        DescribeDelegationTokenResponseData response =
                node.ask(new DescribeDelegationTokenRequestData().setOwners(null), 3);
        return new DescribeDelegationTokenResponse(response)
                .tokens().stream().map(it -> it.tokenInfo()).toList();
    }

    Optional<MetadataResponseTopic> topic(Object name) {
        return Optional.ofNullable(metadata().topics().find((String) name));
    }

    Optional<MetadataResponsePartition> partition(Object topic, Object index) {
        return topic(topic)
                .flatMap(
                        it ->
                                it.partitions().stream()
                                        .filter(p -> index.equals(p.partitionIndex()))
                                        .findFirst());
    }

    Optional<org.apache.kafka.common.Node> endpoint(int id, Object listener) {
        var known = metadata().brokers().find(id);
        return node.cluster()
                .filter(it -> it.id == id && known != null)
                .findFirst()
                .map(
                        it ->
                                new org.apache.kafka.common.Node(
                                        id,
                                        "localhost",
                                        it.ports.port(((ListenerName) listener).value()),
                                        known.rack()));
    }

    Properties configs(ConfigResource.Type type, String name, boolean onlyItsOwn) {
        var asked =
                new DescribeConfigsRequestData.DescribeConfigsResource()
                        .setResourceType(type.id())
                        .setResourceName(name)
                        .setConfigurationKeys(null);
        Properties found = new Properties();
        for (var it :
                node.<DescribeConfigsResponseData>ask(
                                new DescribeConfigsRequestData().setResources(List.of(asked)), 4)
                        .results()
                        .get(0)
                        .configs())
            if (it.value() != null
                    && (!onlyItsOwn || it.configSource() == 1 || it.configSource() == 8))
                found.put(it.name(), it.value());
        return found;
    }

    Object cache(String method, Object[] args) {
        return switch (method) {
            case "numPartitions" -> topic(args[0]).map(it -> it.partitions().size());
            case "contains" ->
                    args[0] instanceof TopicPartition it
                            ? partition(it.topic(), it.partition()).isPresent()
                            : topic(args[0]).isPresent();
            case "getLeaderAndIsr" ->
                    partition(args[0], args[1])
                            .map(
                                    it ->
                                            new LeaderAndIsr(
                                                    it.leaderId(),
                                                    it.leaderEpoch(),
                                                    it.isrNodes(),
                                                    LeaderRecoveryState.RECOVERED,
                                                    0));
            case "getTopicId" ->
                    topic(args[0]).map(MetadataResponseTopic::topicId).orElse(Uuid.ZERO_UUID);
            case "hasAliveBroker" -> metadata().brokers().find((Integer) args[0]) != null;
            case "getAliveBrokerNode" -> endpoint((Integer) args[0], args[1]);
            case "getPartitionLeaderEndpoint" ->
                    partition(args[0], args[1])
                            .map(
                                    it ->
                                            endpoint(it.leaderId(), args[2])
                                                    .orElse(org.apache.kafka.common.Node.noNode()));
            case "getPartitionReplicaEndpoints" ->
                    partition(
                                    ((TopicPartition) args[0]).topic(),
                                    ((TopicPartition) args[0]).partition())
                            .stream()
                            .flatMap(it -> it.replicaNodes().stream())
                            .flatMap(id -> endpoint(id, args[1]).stream())
                            .collect(Collectors.toMap(it -> it.id(), it -> it));
            case "topicConfig" -> configs(ConfigResource.Type.TOPIC, (String) args[0], true);
            default -> UNKNOWN;
        };
    }

    Object controller(String method, Object[] args) throws InterruptedException {
        switch (method) {
            case "findAllTopicIds":
                return completedFuture(topicIds());
            case "findTopicIds":
                Map<String, Uuid> ids = topicIds();
                return completedFuture(
                        ((Collection<?>) args[1])
                                .stream()
                                        .collect(
                                                Collectors.toMap(
                                                        it -> it,
                                                        it ->
                                                                ids.containsKey(it)
                                                                        ? ResultOrError.of(
                                                                                ids.get(it))
                                                                        : new ResultOrError<Uuid>(
                                                                                new ApiError(
                                                                                        Errors
                                                                                                .UNKNOWN_TOPIC_OR_PARTITION)))));
            case "isActive":
                return node.lives() && quorum().leaderId() == node.id;
            case "waitForReadyBrokers":
                for (int i = 0; i < 600 && metadata().brokers().size() < (Integer) args[0]; i++)
                    Thread.sleep(100);
                return completedFuture(null);
            default:
                return UNKNOWN;
        }
    }

    Map<String, Uuid> topicIds() {
        Map<String, Uuid> ids = new HashMap<>();
        node.cluster()
                .filter(it -> it.isBroker && it.lives())
                .forEach(
                        it ->
                                it.views
                                        .metadata()
                                        .topics()
                                        .forEach(topic -> ids.put(topic.name(), topic.topicId())));
        return ids;
    }

    Object replicas(String method, Object[] args) {
        return switch (method) {
            case "logManager", "metadataCache" -> part(method);
            case "localLog", "getLog" -> Option.apply(log((TopicPartition) args[0]).orElse(null));
            case "localLogOrException" -> log((TopicPartition) args[0]).orElseThrow();
            case "onlinePartition" -> {
                TopicPartition name = (TopicPartition) args[0];
                var state =
                        partition(name.topic(), name.partition())
                                .filter(it -> node.lives() && it.replicaNodes().contains(node.id));
                yield Option.apply(
                        state.map(
                                        it ->
                                                view(
                                                        kafka.cluster.Partition.class,
                                                        (asked, none) ->
                                                                switch (asked) {
                                                                    case "leaderLogIfLocal" ->
                                                                            Option.apply(
                                                                                    it.leaderId()
                                                                                                    == node.id
                                                                                            ? log(name)
                                                                                                    .orElse(
                                                                                                            null)
                                                                                            : null);
                                                                    case "leaderReplicaIdOpt" ->
                                                                            Option.apply(
                                                                                    it.leaderId()
                                                                                                    < 0
                                                                                            ? null
                                                                                            : it
                                                                                                    .leaderId());
                                                                    case "getLeaderEpoch" ->
                                                                            it.leaderEpoch();
                                                                    default -> UNKNOWN;
                                                                }))
                                .orElse(null));
            }
            default -> UNKNOWN;
        };
    }

    Optional<UnifiedLog> log(TopicPartition name) {
        return node.config.logDirs().stream()
                .map(it -> new File(it, name.toString()).getAbsoluteFile())
                .filter(File::exists)
                .findFirst()
                .map(
                        directory ->
                                view(
                                        UnifiedLog.class,
                                        (method, args) ->
                                                switch (method) {
                                                    case "dir" -> directory;
                                                    case "parentDir" -> directory.getParent();
                                                    case "logStartOffset" -> offset(name, -2);
                                                    case "logEndOffset" -> offset(name, -1);
                                                    case "config" ->
                                                            new LogConfig(
                                                                    configs(
                                                                            ConfigResource.Type
                                                                                    .TOPIC,
                                                                            name.topic(),
                                                                            false));
                                                    default -> UNKNOWN;
                                                }));
    }

    /** As a debugging replica, which followers answer too. */
    long offset(TopicPartition name, long which) {
        var partition =
                new ListOffsetsRequestData.ListOffsetsPartition()
                        .setPartitionIndex(name.partition())
                        .setTimestamp(which);
        var topic =
                new ListOffsetsRequestData.ListOffsetsTopic()
                        .setName(name.topic())
                        .setPartitions(List.of(partition));
        return node.<ListOffsetsResponseData>ask(
                        new ListOffsetsRequestData().setReplicaId(-2).setTopics(List.of(topic)), 7)
                .topics()
                .get(0)
                .partitions()
                .get(0)
                .offset();
    }

    String inRinglane(String principal) {
        return node.anonymousIsClient && "User:client".equals(principal)
                ? "User:ANONYMOUS"
                : principal;
    }

    AclBindingFilter inRinglane(AclBindingFilter filter) {
        var it = filter.entryFilter();
        return new AclBindingFilter(
                filter.patternFilter(),
                new AccessControlEntryFilter(
                        inRinglane(it.principal()),
                        it.host(),
                        it.operation(),
                        it.permissionType()));
    }

    AclBinding inTest(AclBinding acl) {
        var it = acl.entry();
        return !node.anonymousIsClient || !it.principal().equals("User:ANONYMOUS")
                ? acl
                : new AclBinding(
                        acl.pattern(),
                        new AccessControlEntry(
                                "User:client", it.host(), it.operation(), it.permissionType()));
    }

    @SuppressWarnings("unchecked")
    Object authorizer(String method, Object[] args) {
        switch (method) {
            case "acls":
                DescribeAclsResponseData listed =
                        node.ask(
                                new DescribeAclsRequest.Builder(
                                                inRinglane((AclBindingFilter) args[0]))
                                        .build((short) 3)
                                        .data(),
                                3);
                return DescribeAclsResponse.aclBindings(listed.resources()).stream()
                        .map(this::inTest)
                        .toList();
            case "createAcls":
                var creations =
                        ((List<AclBinding>) args[1])
                                .stream()
                                        .map(CreateAclsRequest::aclCreation)
                                        .map(it -> it.setPrincipal(inRinglane(it.principal())))
                                        .toList();
                if (creations.isEmpty()) return List.of();
                return node
                        .<CreateAclsResponseData>ask(
                                new CreateAclsRequestData().setCreations(creations), 3)
                        .results()
                        .stream()
                        .map(
                                it ->
                                        completedFuture(
                                                it.errorCode() == 0
                                                        ? AclCreateResult.SUCCESS
                                                        : new AclCreateResult(
                                                                Errors.forCode(it.errorCode())
                                                                        .exception(
                                                                                it
                                                                                        .errorMessage()))))
                        .toList();
            case "deleteAcls":
                var filters =
                        ((List<AclBindingFilter>) args[1])
                                .stream()
                                        .map(this::inRinglane)
                                        .map(DeleteAclsRequest::deleteAclsFilter)
                                        .toList();
                if (filters.isEmpty()) return List.of();
                return node
                        .<DeleteAclsResponseData>ask(
                                new DeleteAclsRequestData().setFilters(filters), 3)
                        .filterResults()
                        .stream()
                        .map(
                                it ->
                                        completedFuture(
                                                it.errorCode() != 0
                                                        ? new AclDeleteResult(
                                                                Errors.forCode(it.errorCode())
                                                                        .exception(
                                                                                it.errorMessage()))
                                                        : new AclDeleteResult(
                                                                it.matchingAcls().stream()
                                                                        .map(
                                                                                acl ->
                                                                                        new AclDeleteResult
                                                                                                .AclBindingDeleteResult(
                                                                                                inTest(
                                                                                                        DeleteAclsResponse
                                                                                                                .aclBinding(
                                                                                                                        acl))))
                                                                        .toList())))
                        .toList();
            default:
                return UNKNOWN;
        }
    }
}
