// The responses of the API in ../src/api.rs. Only the type checker reads this file.

/** A 64-bit integer. It comes as a string if a number would round it. */
type Int = number | string;
type Child = Node | string | number | false | null | undefined | Child[];
type Tone = "good" | "warn" | "bad" | "info" | "";
type View = import("./view.js").View;
type Column<Row> = import("./ui/table.js").Column<Row>;

/** What GET returns for each path. */
interface Resources {
  session: Session;
  overview: Overview;
  load: LoadReport;
  rates: LoadReport;
  quorum: Quorum;
  topics: Topic[];
  topic: Partition[];
  replicas: { replicas: Replica[]; missing: [number, string][] };
  settings: Setting[];
  record: KafkaRecord;
  subjects: { subjects: Subject[]; is_truncated: boolean } | null;
  subject: { compatibility: string | null; version_count: number; versions: VersionSummary[] };
  "topic/subject": Subject | null;
  schema: SchemaVersion;
  groups: GroupListing[];
  group: { group: Group; progress: Progress[]; total: TotalLag; causes: string[] };
  connections: { rows: Connection[]; total: number; missing: [number, string][] };
  rules: Rule[];
  "records/loss": string[];
  transactions: TransactionListing[];
  transaction: Transaction;
  moves: Balance;
  mirrors: Mirror[];
  tiering: Tiering;
  quotas: Quota[];
  users: User[];
  acls: Acl[] | null;
}

/** What a POST that changes nothing returns for each path. */
interface Queries {
  session: { session: string };
  search: RecordPage;
  "record/resend/check": { doubts: string[] };
  "schema/check": { is_compatible: boolean; reasons: string[]; version?: number };
  "groups/summaries": (GroupSummary | null)[];
  "moves/plan": Plan;
}

/** What any other POST returns for each path. */
interface Results extends Record<
  "partitions" | "offsets" | "moves" | "quota" | "user" | "acl" | "compatibility",
  {}
> {
  /** What each time and size means. */
  topic: string[];
  settings: string[];
  record: { partition: number; offset: Int };
  "record/resend": RecordPlace;
  schema: { id: number; version: number | null };
}

interface Plan {
  brokers: { id: number; before: PlannedLoad; after: PlannedLoad }[];
  moves: Move[];
  core_moves: unknown[];
  blocked: Balance["blocked"];
  notes: string[];
}

interface PlannedLoad {
  replicas: number;
  leaders: number;
  size_bytes: Int;
}

interface Connection {
  broker: number;
  user: string;
  address: string;
  client_id: string;
  software: string;
  version: string;
  age_ms: number;
  cpu_us: number;
  writes: string[];
  reads: string[];
}

interface Rule {
  prefix: string;
  bounds: string;
  partitions_max: Int | null;
  bytes_max: Int | null;
  reserved: { topics: number; partitions: number; bytes: Int; unlimited_topics: number };
}

interface Session {
  is_valid: boolean;
  user: string | null;
  is_writable: boolean;
  takes_password: boolean;
  takes_token: boolean;
}

interface Overview {
  health: Health;
  faults: { kind: string; text: string }[];
  reports: { id: number; error: string | null; sample: Sample | null }[];
}

type Fault = "offline" | "below_min_isr" | "under_replicated";

interface Health {
  cluster_id: string;
  controller: number | null;
  brokers: Broker[];
  topics: number;
  partitions: number;
  internal_partitions: number;
  faults: Partial<Record<Fault, number>>;
  examples: [Fault, string, number][];
}

interface Broker {
  id: number;
  address: string | null;
  rack: string | null;
  is_fenced: boolean;
  is_in_maintenance: boolean;
  replicas: number;
  core_leaders: number[];
}

interface Sample {
  time_us: number;
  version: string;
  commit: string | null;
  problem: string | null;
  unserved: string[];
  volume: [number, number] | null;
  cores: Core[];
  bounds_us: number[];
  latencies: Record<string, number[]>;
  stages: Record<string, number[]>;
}

interface Core {
  cpu_us: number;
  received_bytes: number;
  sent_bytes: number;
  requests: number;
  connections: number;
}

/** Amounts per second. */
interface Rates {
  requests: number;
  errors: number;
  produced_bytes: number;
  produced_records: number;
  produced_batches: number;
  fetched_bytes: number;
  cold_bytes: number;
  throttled_seconds: number;
}

interface LoadReport {
  brokers: { broker: number; seconds: number; rates: Rates }[];
  topics: { topic: string; rates: Rates }[];
  partitions: PartitionLoad[];
  clients: ClientLoad[];
  cores: CoreLoad[];
  missing: [number, string][];
  findings: { kind: string; user: string; client_id: string; message: string }[];
  rows_max: number;
}

interface PartitionLoad {
  topic: string;
  partition: number;
  broker: number;
  core: number | null;
  rates: Rates;
}

interface ClientLoad {
  user: string;
  client_id: string;
  host: string;
  rates: Rates;
}

interface CoreLoad {
  broker: number;
  core: number;
  cpu: number;
  connections: number;
  requests: number;
  received_bytes: number;
  sent_bytes: number;
}

interface Quorum {
  active: number | null;
  epoch: number;
  high_watermark: Int;
  members: QuorumMember[];
}

interface QuorumMember {
  id: number;
  is_voter: boolean;
  address: string | null;
  state: "live" | "lagging" | "down" | "unknown";
  lag: Int | null;
  silence_ms: number | null;
}

interface Topic {
  name: string;
  partitions: number;
  replication: number;
  offline: number;
  under_replicated: number;
  is_below_minimum: boolean;
  records: Int | null;
  bytes: Int | null;
  is_lower_bound: boolean;
}

interface Partition {
  index: number;
  leader: number | null;
  leader_epoch: number;
  replicas: number[];
  isr: number[];
  start: Int | null;
  end: Int | null;
}

interface Replica {
  partition: number;
  broker: number;
  core: number | null;
  directory: string | null;
  bytes: Int | null;
  future_directory: string | null;
}

interface Setting {
  name: string;
  value: string | null;
  source: "topic" | "broker" | "cluster" | "startup" | "default";
  is_read_only: boolean;
  is_sensitive: boolean;
  documentation: string | null;
}

interface Payload {
  format: "text" | "binary";
  content: string;
  underlying?: string;
  integer?: string;
  bytes: number;
  is_truncated: boolean;
  schema?: string;
  schema_error?: string;
}

interface RecordPlace {
  topic: string;
  partition: number;
  offset: Int;
}

interface KafkaRecord {
  partition: number;
  offset: Int;
  timestamp: Int;
  key: Payload | null;
  value: Payload | null;
  headers: [Payload, Payload | null][];
  is_truncated: boolean;
  uncommitted: "aborted" | "open" | "unknown" | null;
  /** What a dead letter stands for. */
  original: RecordPlace | null;
  /** Added by the page, from the response that had the record. */
  topic_id?: string;
  error: string | null;
}

interface RecordPage {
  rows: KafkaRecord[];
  cursor: string;
  bounds: string;
  searched: Int;
  remaining: Int;
  offline_partitions: number;
  held_partitions: number;
  topic_id: string;
  log_starts: [number, Int][];
}

interface Subject {
  subject: string;
  latest: VersionSummary;
}

interface VersionSummary {
  version: number;
  id: number;
  schema_type: string;
  timestamp_ms: Int | null;
}

interface SchemaVersion {
  text: string;
  references: [name: string, subject: string, version: number][];
  metadata: string | null;
  rule_set: string | null;
}

interface GroupListing {
  id: string;
  type: "classic" | "consumer" | "share" | "streams";
  state: string;
}

interface TotalLag {
  lag: Int | null;
  is_lower_bound: boolean;
  behind_ms: number | null;
}

interface GroupSummary extends TotalLag {
  members: number;
  topics: string[];
}

interface Group extends GroupListing {
  assignor: string;
  epoch: number | null;
  members: Member[];
}

interface Member {
  id: string;
  instance_id: string | null;
  client_id: string;
  host: string;
  assigned: Record<string, number[]>;
  active_tasks: string[];
  standby_tasks: string[];
}

interface Progress {
  topic: string;
  partition: number;
  committed: Int | null;
  end: Int | null;
  lag: Int | null;
  behind_ms: number | null;
  commit_time_ms: number | null;
  members: string[];
}

interface TransactionListing {
  transactional_id: string;
  producer_id: Int;
  state: string;
  coordinator: number;
  open_ms: number | null;
  partitions: [string, number][];
}

interface Transaction {
  state: string;
  producer_id: Int;
  producer_epoch: number;
  timeout_ms: number;
  start_time_ms: number | null;
  partitions: [string, number][];
}

interface Balance {
  continuous: boolean;
  rebalancing: boolean;
  paused: string | null;
  throttle_bytes_per_second: Int | null;
  completed_moves: number;
  queued_moves: number;
  queued_bytes: Int;
  brokers: BrokerShare[];
  moves: Move[];
  catching_up: CatchUp[];
  blocked: { topic: string; partition: number; broker: number; reason: string }[];
  notes: string[];
}

interface BrokerShare {
  id: number;
  live: boolean;
  state: string;
  replicas: number;
  leaders: number;
  size_bytes: Int | null;
  core_replicas: number[];
}

interface Move {
  topic: string;
  partition: number;
  from: number[];
  to: number[];
  reason: string;
  size_bytes: number;
  copied_bytes: number;
  stuck: string | null;
}

interface CatchUp {
  topic: string;
  partition: number;
  broker: number;
  left_bytes: Int;
  bytes_per_second: Int | null;
  seconds_left: number | null;
}

interface Mirror {
  name: string;
  state: string;
  source: string[];
  lag: Int | null;
  last_contact_ms: number | null;
  errors: string[];
  topics: { name: string; state: string; lag: Int | null; error: string | null }[];
}

interface Tiering {
  brokers: { id: number; url: string | null; error: string | null }[];
  unreachable: number[];
  topics: Record<string, TieredTopic>;
}

interface TieredTopic {
  local_bytes: Int;
  pending_bytes: Int;
  remote_bytes: Int;
  remote_segments: number;
  unreadable?: string;
  error: string | null;
}

interface Quota {
  /** Names by entity type. `null` is the default entity. */
  entity: Record<string, string | null>;
  key: string;
  value: number;
}

interface User {
  user: string;
  mechanism: string;
  iterations: number;
}

interface Acl {
  principal: string;
  host: string;
  resource_type: number;
  resource_name: string;
  pattern: number;
  operation: number;
  permission: number;
}
