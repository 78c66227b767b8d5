// The types of the controller's HTTP API, made from its OpenAPI document by
// go test ./controller -run TestUITypes -rewrite

export interface ActivityList {
  "samples": ActivitySample[];
}

export interface ActivitySample {
  "brokerCpu": number;
  "diskUsedBytes": number;
  "failedPerSecond": number;
  "freshnessMillis": number;
  "lagMillis": number;
  "p50Millis": number;
  "p99Millis": number;
  "queriesPerSecond": number;
  "rowsPerSecond": number;
  "serverCpu": number;
  "timeMillis": number;
}

export interface AdhocTask {
  "tableName": string;
  "taskConfigs": Record<string, string>;
  "taskName"?: string;
  "taskType": string;
}

export interface Advice {
  "current": number;
  "desired": number;
  "reasons": Reason[];
  "role": string;
  "tenant": string;
}

export interface AllowedTypes {
  "allowedDataTypes": Record<string, NullDefault>;
}

export interface Announced {
  "adminPort"?: number;
  "grpcPort"?: number;
  "host": string;
  "pools"?: Record<string, unknown>;
  "port": number;
  "queriesDisabled"?: boolean;
  "queryMailboxPort"?: number;
  "queryServicePort"?: number;
  "tags"?: string[];
  "type": "SERVER" | "BROKER" | "MINION";
}

export interface AppConfigs {
  "alluviumConfig": Record<string, string>;
  "runtimeConfig": {
    "goVersion": string;
    "goroutines": number;
    "residentBytes": number;
  };
  "systemConfig": {
    "arch": string;
    "availableProcessors": number;
    "name": string;
  };
}

export interface AppliedThing {
  "action": "none" | "create" | "change" | "delete";
  "differences": Difference[];
  "kind": "table" | "schema" | "setting" | "tenant" | "role";
  "name": string;
  "note"?: string;
  "source"?: string;
  "warnings": string[];
}

export interface ApplyDocument {
  "document": unknown;
  "source": string;
}

export interface ApplyRequest {
  "documents": ApplyDocument[];
}

export interface ApplyResult {
  "changed": boolean;
  "dryRun": boolean;
  "things": AppliedThing[];
}

export interface AuditDoc {
  "hidesRows"?: boolean;
  "partitions": Partition[];
  "table": string;
}

export interface AuditReceiver {
  "address": string;
  "fault"?: string;
  "name": string;
  "sent": number;
}

export interface AuditStatus {
  "events": string[];
  "fault"?: string;
  "first": number;
  "hash": string;
  "heldBytes": number;
  "last": number;
  "maxBytes": number;
  "mode": string;
  "receivers": AuditReceiver[];
  "retentionDays": number;
  "storedBytes": number;
}

export interface AuthInfo {
  "workflow": "NONE" | "BASIC";
}

export interface BackupInfo {
  "bytes": number;
  "createdMillis": number;
  "manifest": string;
  "name": string;
  "rows": number;
  "segments": number;
  "table": string;
  "user": string;
}

export interface BackupList {
  "backups": BackupInfo[];
}

export interface BackupRequest {
  "name"?: string;
  "sealedOnly"?: boolean;
  "waitSeconds"?: number;
}

export interface BeginRequest {
  "again"?: boolean;
  "files"?: string[];
  "from"?: string;
  "key": string;
  "mode": string;
  "to"?: string;
}

export interface BoundaryInfo {
  "fixed": boolean;
  "movedMillis": number;
  "timeColumn": string;
  "timeValue": string;
}

export interface Broker {
  "host": string;
  "instanceName": string;
  "port": number;
}

export interface BrokerNamesBy {
  "tables": Record<string, string[]>;
  "tenants": Record<string, string[]>;
}

export interface BrokersBy {
  "tables": Record<string, Broker[]>;
  "tenants": Record<string, Broker[]>;
}

export interface Cancelled {
  "status": string;
}

export interface Change {
  "status": string;
  "unrecognizedProperties": Record<string, unknown>;
  "warnings": string[];
}

export interface CheckInfo {
  "message"?: string;
  "name": string;
  "ok": boolean;
}

export interface CheckedTable {
  "tableName": string;
  "warnings": string[];
}

export interface CloneRequest {
  "name": string;
  "sealedOnly"?: boolean;
  "tableConfig"?: unknown;
  "waitSeconds"?: number;
}

export interface ClusterInfo {
  "clusterId": string;
  "clusterName": string;
  "index": number;
  "leader": string;
}

export interface ClusterStatus {
  "asOfMillis": number;
  "clusterId": string;
  "diskTotalBytes": number;
  "diskUsedBytes": number;
  "leader": string;
  "problemCount": number;
  "problems": ProblemInfo[];
  "roles": RoleStatus[];
  "sums": TableInfo;
  "tables": number;
  "tenants": number;
  "version": string;
}

export interface Combined {
  "offline"?: unknown;
  "realtime"?: unknown;
  "schema": unknown;
  "tableName": string;
}

export interface CommitStatus {
  "jobId": string;
  "jobType": string;
  "numberOfSegmentsYetToBeCommitted": number;
  "segmentsForceCommitted": string[];
  "segmentsYetToBeCommitted": string[];
  "submissionTimeMs": string;
  "tableName": string;
  "totalSegmentsToBeCommitted": number;
}

export interface ConsumerInfo {
  "consumerState": string;
  "partitionOffsetInfo": OffsetInfo;
  "partitionToOffsetMap": Record<string, string>;
  "serverName": string;
}

export interface ConsumerInfoV1 {
  "error"?: string;
  "freshnessMillis": number;
  "highWatermark": string;
  "lagMillis": number;
  "lagRecords": number;
  "lossHorizonMillis": number;
  "memoryBytes": number;
  "name": string;
  "offset": string;
  "partition": number;
  "rows": number;
  "rowsPerSecond": number;
  "segment": string;
  "server": string;
  "state": string;
}

export interface ConsumingList {
  "partitions": ConsumerInfoV1[];
  "problem": string;
  "table": string;
}

export interface ConsumingSegments {
  "_segmentToConsumingInfoMap": Record<string, ConsumerInfo[]>;
  "serversFailingToRespond": number;
  "serversUnparsableRespond": number;
}

export interface ControllerInfo {
  "alive": boolean;
  "httpAddress": string;
  "id": string;
  "index": number;
  "raftAddress": string;
  "state": string;
  "version": string;
}

export interface ControllerList {
  "controllers": ControllerInfo[];
  "status"?: string;
  "warnings": string[];
}

export interface CopyInfo {
  "bytes": number;
  "paused": boolean;
  "rows": number;
  "segments": number;
  "served": boolean;
  "table": string;
  "warnings": string[];
}

export interface CronTrigger {
  "CronExpression": string;
  "NextFireTime": number;
  "TimeZone": string;
  "TriggerType": string;
}

export interface Dashboard {
  "filters": Filter[];
  "panels": Panel[];
  "refreshSeconds"?: number;
  "timeRange"?: string;
  "title": string;
}

export interface DashboardLink {
  "path": string;
  "token": string;
  "until": string;
}

export interface DashboardList {
  "dashboards": ListedDashboard[];
}

export interface Difference {
  "from"?: unknown;
  "path": string;
  "to"?: unknown;
}

export interface DrainPreview {
  "alone": number;
  "aloneIn": string[];
  "bytes": number;
  "fromStream": number;
  "obstacles": string[];
  "segments": number;
  "written": number;
}

export interface DropCheck {
  "instanceName": string;
  "isSafe": boolean;
  "issues": DropIssue[];
}

export interface DropIssue {
  "code": string;
  "message": string;
}

export interface DroppedTables {
  "deletedTables": string[];
  "dryRun": boolean;
  "failedTables": KeptTable[];
}

export interface Error {
  "code": number;
  "error": string;
}

export interface EventInfo {
  "failed": boolean;
  "kind": "table" | "job" | "load" | "loss" | "instance";
  "subject": string;
  "text": string;
  "timeMillis": number;
  "user": string;
}

export interface EventList {
  "events": EventInfo[];
}

export interface FieldDoc {
  "dataType": string;
  "defaultNullValue"?: unknown;
  "format"?: string;
  "granularity"?: string;
  "name": string;
  "notNull"?: boolean;
  "path"?: string;
  "singleValueField"?: boolean;
}

export interface FieldSpecs {
  "dataTypes": Record<string, TypeProperties>;
  "fieldTypes": Record<string, AllowedTypes>;
}

export interface FileList {
  "files": string[];
}

export interface Filter {
  "label"?: string;
  "name": string;
  "options"?: string[];
  "value"?: string;
}

export interface ForceCommit {
  "forceCommitJobId": string;
  "forceCommitStatus": string;
  "jobMetaZKWriteStatus": string;
  "warnings": string[];
}

export interface GapInfo {
  "from": string;
  "missing": number;
  "partition": number;
  "reason": string;
  "table": string;
  "timeMillis": number;
  "to": string;
}

export interface GapList {
  "gaps": GapInfo[];
}

export interface Generation {
  "end": string;
  "number": number;
  "records": number;
  "rows": number;
  "start": string;
  "stream": string;
}

export interface GrantDoc {
  "columns"?: string[];
  "grantOption"?: boolean;
  "name"?: string;
  "on": "table" | "sequence" | "function" | "schema" | "tenant" | "database";
  "privileges": string[];
}

export interface IndexCounts {
  "columnToIndexesCount": Record<string, Record<string, number>>;
  "totalOnlineSegments": number;
}

export interface IngestionStatus {
  "errorMessage": string;
  "ingestionState": "HEALTHY" | "UNHEALTHY";
}

export interface InstanceDoc {
  "adminPort": number;
  "alive": boolean;
  "build": string;
  "draining": boolean;
  "enabled": boolean;
  "grpcPort": number;
  "hostName": string;
  "instanceName": string;
  "joinedMillis": number;
  "pools": Record<string, string> | null;
  "port": string;
  "queryMailboxPort": number;
  "queryServicePort": number;
  "state": string;
  "systemResourceInfo": Record<string, string> | null;
  "tags": string[];
}

export interface InstanceIDs {
  "instances": string[];
}

export interface InstanceInfo {
  "alive": boolean;
  "build": string;
  "cpu": number;
  "diskTotalBytes": number;
  "diskUsedBytes": number;
  "drained": boolean;
  "draining": boolean;
  "health": Record<string, string>;
  "host": string;
  "httpAddr": string;
  "id": string;
  "lastHeartbeatMillis": number;
  "leader": boolean;
  "pool": string;
  "port": number;
  "residentBytes": number;
  "role": string;
  "state": string;
  "tags": string[];
}

export interface InstanceInfos {
  "instances": InstanceInfo[];
}

export interface InstanceList {
  "instances": string[];
}

export interface InstancesOfType {
  "instances": string[];
  "tableType": string;
}

export interface JobInfo {
  "changedMillis": number;
  "createdMillis": number;
  "done": number;
  "error"?: string;
  "finishedMillis": number;
  "id": string;
  "kind": string;
  "owner": string;
  "parameters"?: unknown;
  "parent"?: number;
  "progress"?: unknown;
  "status": string;
  "subject": string;
  "total": number;
}

export interface JobKey {
  "group": string;
  "name": string;
}

export interface JobList {
  "jobs": JobInfo[];
}

export interface KeptDashboard {
  "filters": Filter[];
  "mine": boolean;
  "name": string;
  "owner": string;
  "panels": Panel[];
  "refreshSeconds"?: number;
  "timeRange"?: string;
  "title": string;
  "version": number;
}

export interface KeptTable {
  "errorMessage": string;
  "tableName": string;
}

export interface KeyChange {
  "key"?: string | null;
  "kmsKeyId"?: string | null;
  "mode"?: string | null;
}

export interface KeyInfo {
  "checkedMillis"?: number;
  "error"?: string;
  "key": string;
  "sinceMillis"?: number;
  "state": "USABLE" | "DISABLED" | "DELETED" | "DENIED" | "REPLACED" | "UNREACHABLE" | "UNKNOWN";
  "tables": KeyTableInfo[];
}

export interface KeyList {
  "clusterKey": string;
  "keys": KeyInfo[];
}

export interface KeyTableInfo {
  "bytes": number;
  "current": boolean;
  "locked": boolean;
  "retiredSegments": number;
  "segments": number;
  "table": string;
  "task"?: string;
}

export interface KnownFiles {
  "files": string[];
  "loads": LoadInfo[];
}

export interface Lineage {
  "lineageEntries": Record<string, LineageEntry>;
  "tableNameWithType": string;
}

export interface LineageEntry {
  "segmentsFrom": string[];
  "segmentsTo": string[];
  "state": "IN_PROGRESS" | "COMPLETED" | "REVERTED";
  "timestamp": number;
}

export interface LinkRequest {
  "hours": number;
}

export interface ListedDashboard {
  "mine": boolean;
  "name": string;
  "owner": string;
  "panels": number;
  "title": string;
  "version": number;
}

export interface LoadInfo {
  "bytes": number;
  "createdMillis": number;
  "finishedMillis"?: number;
  "from"?: number | null;
  "id": number;
  "key": string;
  "mode": string;
  "reason"?: string;
  "replaced": number;
  "rows": number;
  "segmentFormat"?: number;
  "segments": number;
  "stagedSegments"?: StagedSegment[];
  "status": string;
  "superseded"?: boolean;
  "table": string;
  "tableVersion": number;
  "to"?: number | null;
  "touchedMillis": number;
  "waiting"?: string[];
}

export interface LoadList {
  "loads": LoadInfo[];
  "table": string;
}

export interface LoggerInfo {
  "level": string;
  "name": string;
}

export interface LogicalBoundary {
  "boundaryStrategy": string;
  "parameters": {
    "includedTables": string[];
  };
}

export interface LogicalTable {
  "brokerTenant"?: string;
  "physicalTableConfigMap": Record<string, {
  }>;
  "refOfflineTableName"?: string;
  "refRealtimeTableName"?: string;
  "tableName": string;
  "timeBoundaryConfig"?: LogicalBoundary | null;
}

export interface LoginWays {
  "oidc": boolean;
}

export interface MadeToken {
  "path"?: string;
  "token": string;
  "until": string;
  "user": string;
}

export interface MinionStatus {
  "host": string;
  "instanceId": string;
  "port": number;
  "runningTaskCount": number;
  "status": string;
}

export interface MinionsStatus {
  "currentMinionCount": number;
  "minionStatus": MinionStatus[];
}

export interface MoveInfo {
  "bytes": number;
  "from": string[];
  "segment": string;
  "to": string[];
}

export interface MoveMark {
  "watermarkMs": number;
}

export interface MovePlan {
  "dryRun": boolean;
  "load"?: number;
  "moves": PartitionMove[];
  "rows": number;
  "table": string;
}

export interface MoveRequest {
  "offsets"?: Record<string, string>;
  "partitions"?: number[];
  "to"?: string;
}

export interface NullDefault {
  "nullDefault": unknown;
}

export interface OffsetInfo {
  "availabilityLagMsMap": Record<string, string>;
  "currentOffsetsMap": Record<string, string>;
  "latestUpstreamOffsetMap": Record<string, string>;
  "recordsLagMap": Record<string, string>;
}

export interface Overview {
  "brokers": InstanceInfo[];
  "clusterId": string;
  "controllers": InstanceInfo[];
  "counts": Record<string, number>;
  "index": number;
  "leader": string;
  "minions": InstanceInfo[];
  "servers": InstanceInfo[];
  "tables": TableInfo[];
  "tenants": TenantInfo[];
  "version": string;
}

export interface Panel {
  "height"?: number;
  "series"?: string;
  "sql": string;
  "stacked"?: boolean;
  "title": string;
  "unit"?: string;
  "view"?: "" | "table" | "number" | "line" | "area" | "bar" | "scatter" | "pie";
  "wide"?: boolean;
  "width"?: number;
  "x"?: string;
  "y"?: string[];
}

export interface Partition {
  "end": string;
  "faults": string[];
  "gaps": number;
  "generations": Generation[];
  "missing": number;
  "nextSeq": number;
  "partition": number;
  "purged": number;
  "records": number;
  "rejected": number;
  "rolledUp": number;
  "rowSum": string;
  "rows": number;
  "segments": number;
  "start": string;
}

export interface PartitionMove {
  "action": "skip" | "reread" | "again" | "none";
  "from": string;
  "name": string;
  "note"?: string;
  "partition": number;
  "problem"?: string;
  "records": number;
  "rows": number;
  "segments": string[];
  "to": string;
}

export interface PauseStatus {
  "comment"?: string;
  "consumingSegments": string[];
  "description": string;
  "pauseFlag": boolean;
  "reasonCode"?: string;
  "timestamp"?: string;
  "user"?: string;
}

export interface PinotChange {
  "expectedValueAfterRebalance": number;
  "valueBeforeRebalance": number;
}

export interface PinotCheck {
  "message": string;
  "preCheckStatus": string;
}

export interface PinotJob {
  "jobId": string;
  "jobType": string;
  "status": string;
  "submissionTimeMs": number;
  "tableName": string;
}

export interface PinotParts {
  "instancePartitionsName": string;
  "partitionToInstancesMap": Record<string, string[]>;
}

export interface PinotRebalance {
  "description": string;
  "jobId": string;
  "preChecksResult": Record<string, PinotCheck>;
  "rebalanceSummaryResult": PinotSummary;
  "segmentAssignment": Record<string, Record<string, string>>;
  "status": string;
  "warnings": string[];
}

export interface PinotSegments {
  "maxSegmentsAddedToASingleServer": number;
  "replicationFactor": PinotChange;
  "totalEstimatedDataToBeMovedInBytes": number;
  "totalSegmentsToBeMoved": number;
}

export interface PinotServerChange {
  "segmentsAdded": number;
  "segmentsDeleted": number;
  "segmentsUnchanged": number;
  "serverStatus": string;
  "totalSegmentsAfterRebalance": number;
  "totalSegmentsBeforeRebalance": number;
}

export interface PinotServers {
  "numServers": PinotChange;
  "numServersGettingNewSegments": number;
  "serverSegmentChangeInfo": Record<string, PinotServerChange>;
  "serversAdded": string[];
  "serversRemoved": string[];
  "serversUnchanged": string[];
}

export interface PinotSummary {
  "segmentInfo": PinotSegments;
  "serverInfo": PinotServers;
}

export interface PinotTaskConfig {
  "configs": Record<string, string>;
  "taskType": string;
}

export interface PolicyDoc {
  "active": boolean;
  "check"?: string;
  "column"?: string;
  "commands"?: string[];
  "except"?: string[];
  "mask"?: string;
  "name": string;
  "restrictive"?: boolean;
  "roles": string[];
  "table": string;
  "using"?: string;
}

export interface PolicyList {
  "policies": PolicyDoc[];
  "rowSecurity": string[];
}

export interface Preview {
  "bytes": number;
  "checks": CheckInfo[];
  "moves": MoveInfo[];
  "servers": ServerPreview[];
  "table": string;
}

export interface ProblemInfo {
  "advice": string;
  "grave": boolean;
  "kind": "cluster" | "instance" | "table" | "job";
  "subject": string;
  "text": string;
}

export interface PurgeAnswer {
  "heldBy"?: string[];
  "job": JobInfo | null;
  "rows": number;
  "segments": Record<string, number>;
}

export interface PurgeRequest {
  "dryRun"?: boolean;
  "keptOut"?: boolean;
  "where": string;
}

export interface QueryList {
  "queries": SavedQuery[];
}

export interface Reason {
  "replicas": number;
  "signal": string;
  "text": string;
}

export interface RecordPreview {
  "rejection"?: string;
  "rows": (Record<string, string>)[];
}

export interface RecordToPreview {
  "record": string;
}

export interface ReloadNeed {
  "needReload": boolean;
  "serverToSegmentsCheckReloadList"?: Record<string, ServerNeed>;
}

export interface ReloadState {
  "errors": string[];
  "estimatedTimeRemainingInMinutes": number;
  "failureCount": number;
  "metadata": Record<string, string>;
  "successCount": number;
  "timeElapsedInMinutes": number;
  "totalSegmentCount": number;
  "totalServerCallsFailed": number;
  "totalServersQueried": number;
}

export interface ReplaceEntry {
  "segmentLineageEntryId": string;
  "warnings"?: string[];
}

export interface ReplaceRequest {
  "customMap"?: Record<string, string>;
  "segmentsFrom"?: string[];
  "segmentsTo"?: string[];
}

export interface ReplicaInfo {
  "error"?: string;
  "instance": string;
  "rows": number;
  "serving": boolean;
  "state": string;
}

export interface RestoreRequest {
  "name"?: string;
  "paused"?: boolean;
  "tableConfig"?: unknown;
  "waitSeconds"?: number;
}

export interface Rewound {
  "dryRun": boolean;
  "message": string;
  "partitions": Record<string, RewoundPartition>;
  "tableName": string;
}

export interface RewoundPartition {
  "latestSegment": string;
  "oldestSegment": string;
  "segmentCount": number;
  "segmentsToDelete": string[];
}

export interface RoleDoc {
  "admin"?: boolean;
  "attributes"?: Record<string, string>;
  "bypassRowSecurity"?: boolean;
  "createRoles"?: boolean;
  "grants"?: GrantDoc[];
  "login"?: boolean;
  "memberOf"?: string[];
  "noInherit"?: boolean;
  "password"?: string;
  "roleName": string;
  "validUntil"?: string;
}

export interface RoleList {
  "predefined": string[];
  "roles": RoleDoc[];
}

export interface RoleStatus {
  "all": number;
  "role": string;
  "up": number;
}

export interface SavedQuery {
  "height"?: number;
  "mine": boolean;
  "name": string;
  "owner": string;
  "series"?: string;
  "sql": string;
  "stacked"?: boolean;
  "title": string;
  "unit"?: string;
  "version": number;
  "view"?: "" | "table" | "number" | "line" | "area" | "bar" | "scatter" | "pie";
  "wide"?: boolean;
  "width"?: number;
  "x"?: string;
  "y"?: string[];
}

export interface ScaleAdvice {
  "asOf": string;
  "groups": Advice[];
}

export interface ScheduledJob {
  "JobKey": JobKey;
  "Triggers": CronTrigger[];
}

export interface SchedulerInfo {
  "JobDetails": ScheduledJob[];
  "SchedulerName": string;
}

export interface SchemaDoc {
  "dateTimeFieldSpecs"?: FieldDoc[];
  "dimensionFieldSpecs"?: FieldDoc[];
  "enableColumnBasedNullHandling"?: boolean;
  "metricFieldSpecs"?: FieldDoc[];
  "primaryKeyColumns"?: string[];
  "schemaName": string;
}

export interface SchemaInfo {
  "numComplexFields": number;
  "numDateTimeFields": number;
  "numDimensionFields": number;
  "numMetricFields": number;
  "schemaName": string;
}

export interface SchemasInfo {
  "schemasInfo": SchemaInfo[];
  "uncachedSchemas": string[];
}

export interface SegmentDebug {
  "segmentName": string;
  "serverState": ServerState[];
}

export interface SegmentInfo {
  "bytes": number;
  "conflicts"?: string[];
  "counted": boolean;
  "createdMillis": number;
  "encryption"?: string;
  "endOffset": string;
  "endReason"?: string;
  "endedMillis": number;
  "firstSeq": number;
  "kmsKey"?: string;
  "maxTime"?: number | null;
  "minTime"?: number | null;
  "name": string;
  "partition": number;
  "rejected": number;
  "replicas": ReplicaInfo[];
  "rows": number;
  "sequence": number;
  "startOffset": string;
  "status": string;
  "uri"?: string;
}

export interface SegmentList {
  "segments": SegmentInfo[];
  "table": string;
  "total": number;
  "type": string;
}

export interface SegmentSize {
  "estimatedSizeInBytes": number;
  "reportedSizeInBytes": number;
}

export interface SegmentSizes {
  "estimatedSizeInBytes": number;
  "missingSegments": number;
  "reportedSizeInBytes": number;
  "segments": Record<string, SegmentSize>;
}

export interface SegmentStatus {
  "segmentName": string;
  "segmentStatus": "GOOD" | "PARTIAL" | "BAD" | "UPDATING";
}

export interface SegmentTier {
  "serverTag": string;
  "targetTier": string;
}

export interface SegmentTiers {
  "segmentTiers": Record<string, SegmentTier>;
  "tableName": string;
}

export interface Selection {
  "filters": Record<string, string>;
  "timeRange"?: string;
}

export interface ServerNeed {
  "instanceId": string;
  "needReload": boolean;
}

export interface ServerPreview {
  "bytesToReceive": number;
  "id": string;
  "pool": string;
  "segmentsAfter": number;
  "segmentsBefore": number;
  "segmentsToReceive": number;
}

export interface ServerSegments {
  "serverToSegmentsMap": Record<string, string[]>;
  "tableName": string;
}

export interface ServerState {
  "errorInfo"?: string;
  "externalView": string;
  "idealState": string;
  "serverName": string;
}

export interface SessionInfo {
  "admin": boolean;
  "password": boolean;
  "user": string;
}

export interface SharedDashboard {
  "filters": Filter[];
  "panels": SharedPanel[];
  "refreshSeconds": number;
  "timeRange"?: string;
  "title": string;
  "until": string;
}

export interface SharedPanel {
  "height"?: number;
  "series"?: string;
  "stacked"?: boolean;
  "title": string;
  "unit"?: string;
  "view": string;
  "wide": boolean;
  "width"?: number;
  "x"?: string;
  "y"?: string[];
}

export interface ShownUser {
  "password": string;
  "role": "ADMIN" | "USER";
  "username": string;
}

export interface SqlRequest {
  "queryOptions"?: string;
  "sql": string;
  "trace"?: boolean;
}

export interface StagedSegment {
  "bytes": number;
  "crc": number;
  "name": string;
  "replicas": string[];
  "rows": number;
}

export interface StaleSegment {
  "reason": string;
  "segmentName": string;
}

export interface StaleSegments {
  "errorMessage": string;
  "staleSegmentList": StaleSegment[];
  "validResponse": boolean;
}

export interface Statements {
  "sql"?: string;
  "sqls"?: string[];
}

export interface StatesByType {
  "OFFLINE": Record<string, Record<string, string>> | null;
  "REALTIME": Record<string, Record<string, string>> | null;
}

export interface StreamToSuggest {
  "streamConfigs": Record<string, string>;
  "table": string;
}

export interface SubtaskDebug {
  "finishTime"?: string;
  "info"?: string;
  "participant"?: string;
  "startTime"?: string;
  "state": string;
  "taskConfig": PinotTaskConfig;
  "taskId": string;
}

export interface Suggestion {
  "config": unknown;
  "notes": string[];
  "sample"?: string[];
  "schema": unknown;
}

export interface TableConfigs {
  "OFFLINE"?: unknown;
  "REALTIME"?: unknown;
  "warnings"?: string[];
}

export interface TableCreation {
  "creationTime": string;
}

export interface TableDebug {
  "ingestionStatus": IngestionStatus;
  "numBrokers": number;
  "numSegments": number;
  "numServers": number;
  "segmentDebugInfos": SegmentDebug[];
  "tableName": string;
  "tableSizeInBytes": number;
}

export interface TableInfo {
  "bytes": number;
  "consuming": number;
  "freshnessMillis": number;
  "lagMillis": number;
  "name": string;
  "problem": string;
  "rows": number;
  "rowsPerSecond": number;
  "segments": number;
  "type": string;
  "uncounted": number;
}

export interface TableInstances {
  "brokers": InstancesOfType[];
  "server": InstancesOfType[];
  "tableName": string;
}

export interface TableLeader {
  "leadControllerId": string;
  "tableNames": string[];
}

export interface TableLeaders {
  "leadControllerEntryMap": Record<string, TableLeader>;
  "leadControllerResourceEnabled": boolean;
}

export interface TableList {
  "tables": string[];
}

export interface TableMetadata {
  "columnCardinalityMap"?: Record<string, number>;
  "diskSizeInBytes": number;
  "numRows": number;
  "numSegments": number;
  "tableName": string;
}

export interface TablePage {
  "asOfMillis": number;
  "tables": TableInfo[];
  "total": number;
}

export interface TableSize {
  "estimatedSizeInBytes": number;
  "offlineSegments": SegmentSizes | null;
  "realtimeSegments": SegmentSizes | null;
  "reportedSizeInBytes": number;
  "tableName": string;
}

export interface TableState {
  "state": "enabled" | "disabled";
}

export interface TableStats {
  "OFFLINE"?: TableCreation | null;
  "REALTIME"?: TableCreation | null;
}

export interface TableStatus {
  "ingestionStatus": IngestionStatus;
}

export interface TagWish {
  "instanceName": string;
  "newTags": string[];
}

export interface TaskCount {
  "aborted": number;
  "completed": number;
  "dropped": number;
  "error": number;
  "running": number;
  "timedOut": number;
  "total": number;
  "unknown": number;
  "waiting": number;
}

export interface TaskDebug {
  "executionStartTime"?: string;
  "finishTime"?: string;
  "startTime"?: string;
  "subtaskCount": TaskCount;
  "subtaskInfos"?: SubtaskDebug[];
  "taskState": string;
  "triggeredBy"?: string;
}

export interface TaskGenerator {
  "mostRecentErrorRunMessages": Record<string, string>;
  "mostRecentSuccessRunTS": string[];
  "tableNameWithType": string;
  "taskType": string;
}

export interface TaskNode {
  "id"?: string;
  "simpleFields"?: Record<string, string>;
}

export interface TaskPiece {
  "bytes": number;
  "note"?: string;
  "reads": string[];
  "replaces": string[];
  "rows": number;
  "settings"?: unknown;
  "state"?: UnitState | null;
}

export interface TaskPlan {
  "job": JobInfo | null;
  "pieces": TaskPiece[];
}

export interface TaskRequest {
  "dryRun"?: boolean;
  "settings"?: Record<string, string>;
  "table"?: string;
  "type": string;
}

export interface TaskRun {
  "Controllers notified": boolean;
  "Log Request Id": string;
}

export interface TaskSummary {
  "taskBreakdown": TenantTasks[];
  "totalRunningTasks": number;
  "totalWaitingTasks": number;
}

export interface TenantInfo {
  "brokers": number;
  "name": string;
  "servers": number;
}

export interface TenantMembers {
  "BrokerInstances": string[];
  "ServerInstances": string[];
  "tenantName": string;
}

export interface TenantNames {
  "BROKER_TENANTS": string[];
  "SERVER_TENANTS": string[];
}

export interface TenantTasks {
  "runningTasks": number;
  "taskTypeBreakdown": TenantTypeRun[];
  "tenant": string;
  "waitingTasks": number;
}

export interface TenantTypeRun {
  "runningCount": number;
  "taskType": string;
  "waitingCount": number;
}

export interface TokenRequest {
  "attributes"?: Record<string, string>;
  "dashboard"?: string;
  "filters"?: Record<string, string>;
  "roles"?: string[];
  "seconds"?: number;
  "subject"?: string;
}

export interface TypeProperties {
  "numeric": boolean;
  "size": number;
  "storedType": string;
}

export interface Unfinished {
  "committingSegments": string[];
  "instanceToErrorSegmentsMap": Record<string, string[]>;
}

export interface UnitState {
  "attempts": number;
  "bytes"?: number;
  "error"?: string;
  "finishedMillis"?: number;
  "load"?: number;
  "result"?: unknown;
  "rows"?: number;
  "segments"?: number;
  "startedMillis"?: number;
  "status": string;
  "worker"?: string;
}

export interface UserDoc {
  "component"?: string;
  "excludeTables"?: string[];
  "password"?: string;
  "permissions"?: string[];
  "role"?: string;
  "tables"?: string[];
  "username"?: string;
}

export interface UserList {
  "users": Record<string, ShownUser>;
}

export interface Validation {
  "compiledSuccessfully": boolean;
  "errorCode": string | null;
  "errorMessage": string | null;
  "sql": string | null;
}

export interface VersionDiff {
  "differences": Difference[];
  "dryRun": boolean;
  "from": number;
  "status": string;
  "table": string;
  "to": number;
  "warnings": string[];
}

export interface VersionDoc {
  "change": string;
  "config": unknown;
  "schema": unknown;
  "schemaVersion": number;
  "timeMillis": number;
  "user": string;
  "version": number;
}

export interface VersionInfo {
  "change": string;
  "schemaVersion": number;
  "timeMillis": number;
  "user": string;
  "version": number;
}

export interface VersionList {
  "current": number;
  "table": string;
  "versions": VersionInfo[];
}

export interface Watermark {
  "offset": unknown;
  "partitionGroupId": number;
  "sequenceNumber": number;
}

export interface Watermarks {
  "watermarks": Watermark[];
}

export interface ZkRecord {
  "id": string;
  "listFields": Record<string, string[]>;
  "mapFields": Record<string, Record<string, string>>;
  "simpleFields": Record<string, string>;
}

export interface ZkStat {
  "dataLength": number;
  "numChildren": number;
}

/** Every operation: names of its parameters, and the documents that it takes and answers. */
export interface Operations {
  /** Machine, program and settings of this controller */
  "GET /appconfigs": { path: never; query: never; in: undefined; out: AppConfigs };
  /** How users log in */
  "GET /auth/info": { path: never; query: never; in: undefined; out: AuthInfo };
  /** Whether the caller may do something */
  "GET /auth/verify": { path: never; query: "tableName" | "accessType" | "endpointUrl"; in: undefined; out: boolean };
  /** Whether the caller may do something */
  "GET /auth/verify/v2": { path: never; query: "tableName" | "accessType" | "endpointUrl"; in: undefined; out: boolean };
  /** Brokers by table and by tenant */
  "GET /brokers": { path: never; query: "state"; in: undefined; out: BrokerNamesBy };
  /** Brokers by table */
  "GET /brokers/tables": { path: never; query: "state"; in: undefined; out: Record<string, string[]> };
  /** Brokers of a table */
  "GET /brokers/tables/{table}": { path: "table"; query: "state"; in: undefined; out: string[] };
  /** Brokers by tenant */
  "GET /brokers/tenants": { path: never; query: "state"; in: undefined; out: Record<string, string[]> };
  /** Brokers of a tenant */
  "GET /brokers/tenants/{tenant}": { path: "tenant"; query: "state"; in: undefined; out: string[] };
  /** Cancel a query by the id that its client gave it (option clientQueryId) */
  "DELETE /clientQuery/{broker}/{query}": { path: "broker" | "query"; query: never; in: undefined; out: Cancelled };
  /** Cancel a query by the id that its client gave it, whatever broker runs it */
  "DELETE /clientQuery/{query}": { path: "query"; query: never; in: undefined; out: Cancelled };
  /** Cluster settings */
  "GET /cluster/configs": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** Change cluster settings */
  "POST /cluster/configs": { path: never; query: never; in: Record<string, string>; out: Change };
  /** Put a cluster setting back to its default */
  "DELETE /cluster/configs/{name}": { path: "name"; query: never; in: undefined; out: Change };
  /** Name of the cluster */
  "GET /cluster/info": { path: never; query: never; in: undefined; out: ClusterInfo };
  /** Names of the databases */
  "GET /databases": { path: never; query: never; in: undefined; out: string[] };
  /** Delete all tables with their schemas */
  "DELETE /databases/{database}": { path: "database"; query: "dryRun"; in: undefined; out: DroppedTables };
  /** What the servers say of a segment */
  "GET /debug/segments/{table}/{segment}": { path: "table" | "segment"; query: never; in: undefined; out: ServerState[] };
  /** What is wrong with a table, by segment and server */
  "GET /debug/tables/{table}": { path: "table"; query: "type" | "verbosity"; in: undefined; out: TableDebug[] };
  /** Read partitions again from the beginning of a segment on; what is read takes the place of what was there */
  "DELETE /deleteSegmentsFromSequenceNum/{table}": { path: "table"; query: "segments" | "dryRun"; in: undefined; out: Rewound };
  /** OK when ready */
  "GET /health": { path: never; query: never; in: undefined; out: string };
  /** OK as long as the process answers */
  "GET /health/liveness": { path: never; query: never; in: undefined; out: string };
  /** OK when ready */
  "GET /health/readiness": { path: never; query: never; in: undefined; out: string };
  /** Load a file, sent as the only part of a form, into an OFFLINE table */
  "POST /ingestFromFile": { path: never; query: "tableNameWithType" | "batchConfigMapStr"; in: undefined; out: Change };
  /** Load a file in S3 into an OFFLINE table */
  "POST /ingestFromURI": { path: never; query: "tableNameWithType" | "batchConfigMapStr" | "sourceURIStr"; in: undefined; out: Change };
  /** Ids of all instances */
  "GET /instances": { path: never; query: never; in: undefined; out: InstanceList };
  /** Say what an instance is for before it starts: its tags and pool then hold whatever it is started with */
  "POST /instances": { path: never; query: never; in: Announced; out: Change };
  /** Whether instances can be forgotten, and why not */
  "GET /instances/dropInstance/validate": { path: never; query: "instanceNames"; in: undefined; out: DropCheck[] };
  /** Which tables would lack servers if instances had other tags */
  "POST /instances/updateTags/validate": { path: never; query: never; in: TagWish[]; out: DropCheck[] };
  /** Forget an instance that is down and holds nothing */
  "DELETE /instances/{instance}": { path: "instance"; query: never; in: undefined; out: Change };
  /** An instance */
  "GET /instances/{instance}": { path: "instance"; query: never; in: undefined; out: InstanceDoc };
  /** Change tags and pool of an instance */
  "PUT /instances/{instance}": { path: "instance"; query: never; in: unknown; out: Change };
  /** The same, with the state as body */
  "POST /instances/{instance}/state": { path: "instance"; query: never; in: unknown; out: Change };
  /** ENABLE puts an instance back to work, DISABLE drains it, DROP forgets it */
  "PUT /instances/{instance}/state": { path: "instance"; query: "state"; in: undefined; out: Change };
  /** Accepted: brokers follow their tags at once */
  "POST /instances/{instance}/updateBrokerResource": { path: "instance"; query: never; in: undefined; out: Change };
  /** Change the tags of an instance */
  "PUT /instances/{instance}/updateTags": { path: "instance"; query: "tags" | "updateBrokerResource"; in: undefined; out: Change };
  /** Settings that this controller could not read: none, as it would not have started */
  "GET /invalidconfigs": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** Which controller leads which tables: one leads all */
  "GET /leader/tables": { path: never; query: never; in: undefined; out: TableLeaders };
  /** Which controller leads a table */
  "GET /leader/tables/{table}": { path: "table"; query: never; in: undefined; out: TableLeaders };
  /** Ids of the instances that are up */
  "GET /liveinstances": { path: never; query: never; in: undefined; out: InstanceIDs };
  /** Loggers of this process */
  "GET /loggers": { path: never; query: never; in: undefined; out: string[] };
  /** Level of a logger */
  "GET /loggers/{logger}": { path: "logger"; query: never; in: undefined; out: LoggerInfo };
  /** Change the level of a logger of this process at once */
  "PUT /loggers/{logger}": { path: "logger"; query: "level"; in: undefined; out: LoggerInfo };
  /** Names of the logical tables */
  "GET /logicalTables": { path: never; query: never; in: undefined; out: string[] };
  /** Give several tables one name, with the columns of the schema of that name */
  "POST /logicalTables": { path: never; query: never; in: LogicalTable; out: Change };
  /** Delete a logical table; its tables and its schema stay */
  "DELETE /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: undefined; out: Change };
  /** The config of a logical table */
  "GET /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: undefined; out: LogicalTable };
  /** Change in one step which tables a logical table has */
  "PUT /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: LogicalTable; out: Change };
  /** Minions and how much they work on */
  "GET /minions/status": { path: never; query: "status" | "limit"; in: undefined; out: MinionsStatus };
  /** This description */
  "GET /openapi.json": { path: never; query: never; in: undefined; out: unknown };
  /** What the leader does from time to time */
  "GET /periodictask/names": { path: never; query: never; in: undefined; out: string[] };
  /** Do something now that the leader does from time to time; for administrators */
  "GET /periodictask/run": { path: never; query: "taskname" | "tableName" | "type"; in: undefined; out: TaskRun };
  /** Do something now that the leader does from time to time */
  "POST /periodictask/run": { path: never; query: "taskname" | "tableName" | "type"; in: undefined; out: TaskRun };
  /** GOOD as long as the process answers */
  "GET /pinot-controller/admin": { path: never; query: never; in: undefined; out: string };
  /** Running queries by broker and id */
  "GET /queries": { path: never; query: never; in: undefined; out: Record<string, Record<string, string>> };
  /** Names of the tables that a statement reads */
  "POST /query/tableNames": { path: never; query: never; in: SqlRequest; out: string[] };
  /** Cancel a query; everybody may cancel the own ones */
  "DELETE /query/{broker}/{query}": { path: "broker" | "query"; query: never; in: undefined; out: Cancelled };
  /** How far a rebalance is */
  "GET /rebalanceStatus/{job}": { path: "job"; query: never; in: undefined; out: Record<string, unknown> };
  /** Names of the schemas */
  "GET /schemas": { path: never; query: never; in: undefined; out: string[] };
  /** Create a schema, or change it */
  "POST /schemas": { path: never; query: "override" | "force"; in: SchemaDoc; out: Change };
  /** Which data types columns can have */
  "GET /schemas/fieldSpec": { path: never; query: never; in: undefined; out: FieldSpecs };
  /** Schemas with the number of their columns */
  "GET /schemas/info": { path: never; query: never; in: undefined; out: SchemasInfo };
  /** Check a schema and change nothing */
  "POST /schemas/validate": { path: never; query: never; in: SchemaDoc; out: SchemaDoc };
  /** Delete a schema that no table uses */
  "DELETE /schemas/{schema}": { path: "schema"; query: never; in: undefined; out: Change };
  /** A schema as it was written */
  "GET /schemas/{schema}": { path: "schema"; query: never; in: undefined; out: SchemaDoc };
  /** Change a schema; columns can be added, widened and dropped while a table uses it */
  "PUT /schemas/{schema}": { path: "schema"; query: "force"; in: SchemaDoc; out: Change };
  /** Add a segment of Pinot (tar.gz) or of this cluster to an OFFLINE table: as body, as the only part of a form, or by the header DOWNLOAD_URI */
  "POST /segments": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** Add the segments whose addresses Pinot's batch push of metadata lists, one after the other */
  "POST /segments/batchUpload": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** How far a reload is */
  "GET /segments/segmentReloadStatus/{jobId}": { path: "jobId"; query: never; in: undefined; out: ReloadState };
  /** Delete all sealed segments of a table */
  "DELETE /segments/{table}": { path: "table"; query: "type"; in: undefined; out: Change };
  /** Names of a table's segments */
  "GET /segments/{table}": { path: "table"; query: "type"; in: undefined; out: (Record<string, string[]>)[] };
  /** Delete the sealed segments whose rows all lie in a range of time */
  "DELETE /segments/{table}/choose": { path: "table"; query: "startTimestamp" | "endTimestamp" | "excludeOverlapping"; in: undefined; out: Change };
  /** Checksums of the sealed segments of a table */
  "GET /segments/{table}/crc": { path: "table"; query: never; in: undefined; out: Record<string, string> };
  /** Delete sealed segments */
  "POST /segments/{table}/delete": { path: "table"; query: never; in: string[]; out: Change };
  /** Let the uploaded segments take their place, all at once */
  "POST /segments/{table}/endReplaceSegments": { path: "table"; query: "type" | "segmentLineageEntryId" | "cleanup"; in: undefined; out: Change };
  /** Segments with values of several partitions of a column (segmentPartitionConfig) */
  "GET /segments/{table}/invalidPartitionMetadata": { path: "table"; query: "partitionColumn"; in: undefined; out: Record<string, string> };
  /** Segments whose files lack the table's layout of today, by server */
  "GET /segments/{table}/isStale": { path: "table"; query: never; in: undefined; out: Record<string, StaleSegments> };
  /** Which segments took the place of which */
  "GET /segments/{table}/lineage": { path: "table"; query: "type"; in: undefined; out: Lineage };
  /** Metadata of all segments of a table */
  "GET /segments/{table}/metadata": { path: "table"; query: "type"; in: undefined; out: Record<string, Record<string, string>> };
  /** Whether servers still build files with the table's indexes */
  "GET /segments/{table}/needReload": { path: "table"; query: "type" | "verbose"; in: undefined; out: ReloadNeed };
  /** A job that tells when all segments have the table's indexes */
  "POST /segments/{table}/reload": { path: "table"; query: "type" | "forceDownload"; in: undefined; out: Change };
  /** Let servers look at their copies anew: files are checked and fetched again, streams opened again, nothing waits after a failure */
  "POST /segments/{table}/reset": { path: "table"; query: "targetInstance" | "errorSegmentsOnly"; in: undefined; out: Change };
  /** Put replaced segments back, as long as they are kept */
  "POST /segments/{table}/revertReplaceSegments": { path: "table"; query: "type" | "segmentLineageEntryId" | "forceRevert"; in: undefined; out: Change };
  /** Names of the segments with rows in a range of time */
  "GET /segments/{table}/select": { path: "table"; query: "startTimestamp" | "endTimestamp" | "excludeOverlapping"; in: undefined; out: (Record<string, string[]>)[] };
  /** Segments by server */
  "GET /segments/{table}/servers": { path: "table"; query: "type"; in: undefined; out: ServerSegments[] };
  /** Announce segments that are to be uploaded to POST /segments and to take the place of others */
  "POST /segments/{table}/startReplaceSegments": { path: "table"; query: "type" | "forceCleanup"; in: ReplaceRequest; out: ReplaceEntry };
  /** Where the segments of a table belong by their age */
  "GET /segments/{table}/tiers": { path: "table"; query: never; in: undefined; out: SegmentTiers };
  /** Accepted: the times of a segment are always those of its rows */
  "POST /segments/{table}/updateZKTimeInterval": { path: "table"; query: never; in: undefined; out: Change };
  /** Let servers try at once to upload what the deep store lacks */
  "POST /segments/{table}/uploadFromServerToDeepstore": { path: "table"; query: "segmentNames"; in: undefined; out: Change };
  /** Metadata of all segments of a table */
  "GET /segments/{table}/zkmetadata": { path: "table"; query: "type"; in: undefined; out: Record<string, Record<string, string>> };
  /** Delete a sealed segment */
  "DELETE /segments/{table}/{segment}": { path: "table" | "segment"; query: "lost"; in: undefined; out: Change };
  /** Load a segment file down */
  "GET /segments/{table}/{segment}": { path: "table" | "segment"; query: never; in: undefined; out: string };
  /** Metadata of a segment */
  "GET /segments/{table}/{segment}/metadata": { path: "table" | "segment"; query: never; in: undefined; out: Record<string, string> };
  /** A job that tells when a segment has the table's indexes */
  "POST /segments/{table}/{segment}/reload": { path: "table" | "segment"; query: "type" | "forceDownload"; in: undefined; out: Change };
  /** Let servers look at their copies of a segment anew */
  "POST /segments/{table}/{segment}/reset": { path: "table" | "segment"; query: "targetInstance"; in: undefined; out: Change };
  /** Where a segment belongs by its age */
  "GET /segments/{table}/{segment}/tiers": { path: "table" | "segment"; query: never; in: undefined; out: SegmentTiers };
  /** Run a query at a broker */
  "GET /sql": { path: never; query: "sql" | "queryOptions"; in: undefined; out: unknown };
  /** Run a query at a broker */
  "POST /sql": { path: never; query: never; in: SqlRequest; out: unknown };
  /** When this controller began */
  "GET /start-time": { path: never; query: never; in: undefined; out: string };
  /** Jobs of a table by id */
  "GET /table/{table}/jobs": { path: "table"; query: "type"; in: undefined; out: Record<string, PinotJob> };
  /** Names of the tables */
  "GET /tableConfigs": { path: never; query: never; in: undefined; out: string[] };
  /** Create a schema and its table together */
  "POST /tableConfigs": { path: never; query: never; in: Combined; out: Change };
  /** Check a schema with its table; there are no tuners, so it is answered as it is */
  "POST /tableConfigs/tune": { path: never; query: never; in: Combined; out: Combined };
  /** Check a schema with its table and change nothing */
  "POST /tableConfigs/validate": { path: never; query: never; in: Combined; out: CheckedTable };
  /** Delete a table and its schema */
  "DELETE /tableConfigs/{table}": { path: "table"; query: never; in: undefined; out: Change };
  /** Schema and config of a table */
  "GET /tableConfigs/{table}": { path: "table"; query: never; in: undefined; out: Combined };
  /** Change schema and config of a live table in one step */
  "PUT /tableConfigs/{table}": { path: "table"; query: "dryRun" | "force"; in: Combined; out: VersionDiff };
  /** Names of the tables */
  "GET /tables": { path: never; query: "type"; in: undefined; out: TableList };
  /** Create a table of an existing schema */
  "POST /tables": { path: never; query: never; in: unknown; out: Change };
  /** How far a forceCommit is */
  "GET /tables/forceCommitStatus/{jobId}": { path: "jobId"; query: never; in: undefined; out: CommitStatus };
  /** Live brokers by table, raw and with its type */
  "GET /tables/livebrokers": { path: never; query: "tables"; in: undefined; out: Record<string, Broker[]> };
  /** Check a table config and change nothing */
  "POST /tables/validate": { path: never; query: never; in: unknown; out: TableConfigs };
  /** Delete a table with its segments */
  "DELETE /tables/{table}": { path: "table"; query: "type"; in: undefined; out: Change };
  /** Config of a table by type */
  "GET /tables/{table}": { path: "table"; query: "type"; in: undefined; out: TableConfigs };
  /** Change a live table: indexes, how and where the stream is read, retention, replication */
  "PUT /tables/{table}": { path: "table"; query: never; in: unknown; out: Change };
  /** Rows, segments and bytes of a table */
  "GET /tables/{table}/aggregateMetadata": { path: "table"; query: "type" | "columns"; in: undefined; out: TableMetadata };
  /** Divide the servers as the table's config says */
  "POST /tables/{table}/assignInstances": { path: "table"; query: "type" | "dryRun"; in: undefined; out: Record<string, PinotParts> };
  /** Segments that no server answers for, by partition */
  "GET /tables/{table}/badLLCSegmentsPerPartition": { path: "table"; query: never; in: undefined; out: Record<string, string[]> };
  /** Where the consumption of each partition would go on if nothing unsealed were left */
  "GET /tables/{table}/consumerWatermarks": { path: "table"; query: never; in: undefined; out: Watermarks };
  /** Offsets and lag of the consuming segments */
  "GET /tables/{table}/consumingSegmentsInfo": { path: "table"; query: never; in: undefined; out: ConsumingSegments };
  /** Where each segment is */
  "GET /tables/{table}/externalview": { path: "table"; query: "type"; in: undefined; out: StatesByType };
  /** Seal consuming segments now */
  "POST /tables/{table}/forceCommit": { path: "table"; query: "partitions" | "segments" | "batchSize"; in: undefined; out: ForceCommit };
  /** Where each segment should be */
  "GET /tables/{table}/idealstate": { path: "table"; query: "type"; in: undefined; out: StatesByType };
  /** In how many sealed segments each column has which index */
  "GET /tables/{table}/indexes": { path: "table"; query: "type"; in: undefined; out: IndexCounts };
  /** Let the cluster divide the servers again */
  "DELETE /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: undefined; out: Change };
  /** Servers by partition and replica group */
  "GET /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: undefined; out: Record<string, PinotParts> };
  /** Say which servers hold which replica group */
  "PUT /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: unknown; out: Record<string, PinotParts> };
  /** Brokers and servers of a table */
  "GET /tables/{table}/instances": { path: "table"; query: "type"; in: undefined; out: TableInstances };
  /** Rows, segments and bytes of a table */
  "GET /tables/{table}/metadata": { path: "table"; query: "type" | "columns"; in: undefined; out: TableMetadata };
  /** Seal what is consumed and consume nothing more */
  "POST /tables/{table}/pauseConsumption": { path: "table"; query: "comment"; in: undefined; out: PauseStatus };
  /** Whether a table is paused, and what still consumes */
  "GET /tables/{table}/pauseStatus": { path: "table"; query: never; in: undefined; out: PauseStatus };
  /** pauseConsumption of the table's only topic */
  "POST /tables/{table}/pauseTopicConsumption": { path: "table"; query: "topicIndices" | "comment"; in: undefined; out: PauseStatus };
  /** Segments with errors by server, and those that ended and are not committed */
  "GET /tables/{table}/pauselessDebugInfo": { path: "table"; query: never; in: undefined; out: Unfinished };
  /** Cancel the rebalance of a table */
  "DELETE /tables/{table}/rebalance": { path: "table"; query: "type"; in: undefined; out: string[] };
  /** Put the segments of a table where they belong, spread evenly */
  "POST /tables/{table}/rebalance": { path: "table"; query: "type" | "dryRun" | "includeConsuming" | "minAvailableReplicas" | "batchSizePerServer" | "externalViewStabilizationTimeoutInMs"; in: undefined; out: PinotRebalance };
  /** Accepted: brokers follow their tags at once */
  "POST /tables/{table}/rebuildBrokerResourceFromHelixTags": { path: "table"; query: never; in: undefined; out: Change };
  /** Put one server in the place of another */
  "POST /tables/{table}/replaceInstance": { path: "table"; query: "type" | "oldInstanceId" | "newInstanceId"; in: undefined; out: Record<string, PinotParts> };
  /** Let a paused table, or stopped partitions, go on */
  "POST /tables/{table}/resumeConsumption": { path: "table"; query: "consumeFrom" | "partitions"; in: undefined; out: PauseStatus };
  /** resumeConsumption of the table's only topic */
  "POST /tables/{table}/resumeTopicConsumption": { path: "table"; query: "topicIndices" | "consumeFrom"; in: undefined; out: PauseStatus };
  /** Schema of a table, in Pinot's types */
  "GET /tables/{table}/schema": { path: "table"; query: never; in: undefined; out: SchemaDoc };
  /** Which segments are served by all, some or none of their servers */
  "GET /tables/{table}/segmentsStatus": { path: "table"; query: "type"; in: undefined; out: SegmentStatus[] };
  /** Size of a table */
  "GET /tables/{table}/size": { path: "table"; query: never; in: undefined; out: TableSize };
  /** Whether a table is enabled */
  "GET /tables/{table}/state": { path: "table"; query: "type"; in: undefined; out: TableState };
  /** Disable a table, which then consumes nothing and answers no query, or enable it */
  "PUT /tables/{table}/state": { path: "table"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** When a table was made */
  "GET /tables/{table}/stats": { path: "table"; query: "type"; in: undefined; out: TableStats };
  /** Whether new rows arrive */
  "GET /tables/{table}/status": { path: "table"; query: "type"; in: undefined; out: TableStatus };
  /** Let the time boundary of a hybrid table follow the files that are loaded */
  "DELETE /tables/{table}/timeBoundary": { path: "table"; query: never; in: undefined; out: Change };
  /** Up to which time a hybrid table is read from its OFFLINE half */
  "GET /tables/{table}/timeBoundary": { path: "table"; query: never; in: undefined; out: BoundaryInfo };
  /** Fix the time boundary of a hybrid table at the newest row of its OFFLINE half */
  "POST /tables/{table}/timeBoundary": { path: "table"; query: "time"; in: undefined; out: Change };
  /** Accepted: the metrics of a partition go with its consumer */
  "DELETE /tables/{table}/{instance}/ingestionMetrics": { path: "table" | "instance"; query: never; in: undefined; out: Change };
  /** Begin a task with settings of its own */
  "POST /tasks/execute": { path: never; query: never; in: AdhocTask; out: Record<string, string> };
  /** What the last looks for work brought */
  "GET /tasks/generator/{table}/{taskType}/debug": { path: "table" | "taskType"; query: never; in: undefined; out: TaskGenerator[] };
  /** Cancel what keeps a type of task from working on a table */
  "DELETE /tasks/lock/forceRelease": { path: never; query: "tableNameWithType" | "taskType"; in: undefined; out: Change };
  /** Look for work now, and begin it */
  "POST /tasks/schedule": { path: never; query: "taskType" | "tableName"; in: undefined; out: Record<string, string> };
  /** Schedules of tasks */
  "GET /tasks/scheduler/information": { path: never; query: never; in: undefined; out: SchedulerInfo };
  /** Schedule of a type of task for a table */
  "GET /tasks/scheduler/jobDetails": { path: never; query: "tableName" | "taskType"; in: undefined; out: ScheduledJob };
  /** Tables and types with a schedule */
  "GET /tasks/scheduler/jobKeys": { path: never; query: never; in: undefined; out: JobKey[] };
  /** What workers last said of their subtasks */
  "GET /tasks/subtask/workers/progress": { path: never; query: "minionWorkerIds" | "subTaskState"; in: undefined; out: Record<string, Record<string, string>> };
  /** What some subtasks do */
  "GET /tasks/subtask/{taskName}/config": { path: "taskName"; query: "subtaskNames"; in: undefined; out: Record<string, PinotTaskConfig> };
  /** What the workers of some subtasks last said */
  "GET /tasks/subtask/{taskName}/progress": { path: "taskName"; query: "subtaskNames"; in: undefined; out: Record<string, string> };
  /** State of each subtask */
  "GET /tasks/subtask/{taskName}/state": { path: "taskName"; query: never; in: undefined; out: Record<string, string> };
  /** Subtasks that run and wait, by tenant and type */
  "GET /tasks/summary": { path: never; query: "tenant"; in: undefined; out: TaskSummary };
  /** Cancel and forget a task */
  "DELETE /tasks/task/{taskName}": { path: "taskName"; query: never; in: undefined; out: Change };
  /** What the subtasks of a task do */
  "GET /tasks/task/{taskName}/config": { path: "taskName"; query: never; in: undefined; out: PinotTaskConfig[] };
  /** A task with its subtasks */
  "GET /tasks/task/{taskName}/debug": { path: "taskName"; query: "verbosity"; in: undefined; out: TaskDebug };
  /** Settings that a task was made by */
  "GET /tasks/task/{taskName}/runtime/config": { path: "taskName"; query: never; in: undefined; out: Record<string, string> };
  /** State of a task */
  "GET /tasks/task/{taskName}/state": { path: "taskName"; query: never; in: undefined; out: string };
  /** Types of background tasks */
  "GET /tasks/tasktypes": { path: never; query: never; in: undefined; out: string[] };
  /** Cancel and forget all tasks of a type */
  "DELETE /tasks/{taskType}": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Forget tasks of a type that are over */
  "PUT /tasks/{taskType}/cleanup": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Tasks of a type with their subtasks */
  "GET /tasks/{taskType}/debug": { path: "taskType"; query: "verbosity"; in: undefined; out: Record<string, TaskDebug> };
  /** Let tasks of a type go on */
  "PUT /tasks/{taskType}/resume": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Whether tasks of a type are begun: IN_PROGRESS or STOPPED */
  "GET /tasks/{taskType}/state": { path: "taskType"; query: never; in: undefined; out: string };
  /** Let all tasks of a type rest and begin no others */
  "PUT /tasks/{taskType}/stop": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Subtasks of each task of a type, by state */
  "GET /tasks/{taskType}/taskcounts": { path: "taskType"; query: never; in: undefined; out: Record<string, TaskCount> };
  /** Tasks of a type */
  "GET /tasks/{taskType}/tasks": { path: "taskType"; query: never; in: undefined; out: string[] };
  /** Number of tasks of a type */
  "GET /tasks/{taskType}/tasks/count": { path: "taskType"; query: never; in: undefined; out: number };
  /** State of each task of a type */
  "GET /tasks/{taskType}/taskstates": { path: "taskType"; query: never; in: undefined; out: Record<string, string> };
  /** Tasks of a type for a table with their subtasks */
  "GET /tasks/{taskType}/{table}/debug": { path: "taskType" | "table"; query: "verbosity"; in: undefined; out: Record<string, TaskDebug> };
  /** Let a type of task begin with a table anew */
  "DELETE /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: undefined; out: Change };
  /** How far a type of task has come with a table */
  "GET /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: undefined; out: TaskNode };
  /** Say before which time the rows of a REALTIME table are in its OFFLINE half already, before RealtimeToOfflineSegmentsTask has moved any */
  "PUT /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: MoveMark; out: Change };
  /** State of each task of a type for a table */
  "GET /tasks/{taskType}/{table}/state": { path: "taskType" | "table"; query: never; in: undefined; out: Record<string, string> };
  /** Names of the tenants */
  "GET /tenants": { path: never; query: never; in: undefined; out: TenantNames };
  /** Give untagged instances to a tenant */
  "POST /tenants": { path: never; query: never; in: unknown; out: Change };
  /** Bring a tenant to a number of instances */
  "PUT /tenants": { path: never; query: never; in: unknown; out: Change };
  /** Cancel the rebalance of a tenant */
  "DELETE /tenants/rebalance/{job}": { path: "job"; query: never; in: undefined; out: Change };
  /** How far the rebalance of a tenant is */
  "GET /tenants/rebalanceStatus/{job}": { path: "job"; query: never; in: undefined; out: Record<string, unknown> };
  /** Take a tenant's tags off its instances, unless a table needs them */
  "DELETE /tenants/{tenant}": { path: "tenant"; query: "type"; in: undefined; out: Change };
  /** Instances of a tenant */
  "GET /tenants/{tenant}": { path: "tenant"; query: "type"; in: undefined; out: TenantMembers };
  /** Disable or enable all tables of a tenant together */
  "POST /tenants/{tenant}": { path: "tenant"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** Servers by partition and replica group, where all tables of a tenant have the same */
  "GET /tenants/{tenant}/instancePartitions": { path: "tenant"; query: "instancePartitionType"; in: undefined; out: PinotParts };
  /** Say for all tables of a tenant which servers hold which replica group */
  "PUT /tenants/{tenant}/instancePartitions": { path: "tenant"; query: "instancePartitionType"; in: PinotParts; out: PinotParts };
  /** Instances of a tenant by what they serve */
  "GET /tenants/{tenant}/metadata": { path: "tenant"; query: "type"; in: undefined; out: Record<string, unknown> };
  /** Disable or enable all tables of a tenant together */
  "POST /tenants/{tenant}/metadata": { path: "tenant"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** Rebalance all tables of a tenant */
  "POST /tenants/{tenant}/rebalance": { path: "tenant"; query: "degreeOfParallelism" | "dryRun"; in: undefined; out: Record<string, unknown> };
  /** Rebalances of a tenant */
  "GET /tenants/{tenant}/rebalanceJobs": { path: "tenant"; query: never; in: undefined; out: JobInfo[] };
  /** Tables of a tenant */
  "GET /tenants/{tenant}/tables": { path: "tenant"; query: "type"; in: undefined; out: TableList };
  /** Languages for time series: there are none */
  "GET /timeseries/languages": { path: never; query: never; in: undefined; out: string[] };
  /** Seconds since this controller began */
  "GET /uptime": { path: never; query: never; in: undefined; out: string };
  /** Users with their roles */
  "GET /users": { path: never; query: never; in: undefined; out: UserList };
  /** Make a user: username, password, role ADMIN or USER (may query and look, or only the tables that are named) */
  "POST /users": { path: never; query: never; in: UserDoc; out: Change };
  /** Delete a user */
  "DELETE /users/{user}": { path: "user"; query: "component"; in: undefined; out: Change };
  /** A user's role */
  "GET /users/{user}": { path: "user"; query: "component"; in: undefined; out: Record<string, ShownUser> };
  /** Change password or role of a user; everybody may change the own password */
  "PUT /users/{user}": { path: "user"; query: "component" | "passwordChanged"; in: UserDoc; out: Change };
  /** How busy the cluster was within the last hour, as far as the leader leads */
  "GET /v1/activity": { path: never; query: never; in: undefined; out: ActivityList };
  /** Bring the cluster to what schemas, table configs, roles and clusterConfigs say, all of it or nothing */
  "POST /v1/apply": { path: never; query: "dryRun" | "prune" | "force"; in: ApplyRequest; out: ApplyResult };
  /** Where the audit trail stands: what is recorded, its first and last entry, its receivers */
  "GET /v1/audit": { path: never; query: never; in: undefined; out: AuditStatus };
  /** A page of the audit trail: an entry per line, with the hashes that chain them; none behind the last */
  "GET /v1/audit/entries": { path: never; query: "from"; in: undefined; out: string };
  /** Backups of tables */
  "GET /v1/backups": { path: never; query: never; in: undefined; out: BackupList };
  /** Delete a backup, and the files that only it has */
  "DELETE /v1/backups/{backup}": { path: "backup"; query: never; in: undefined; out: Change };
  /** Make a table of a backup */
  "POST /v1/backups/{backup}/restore": { path: "backup"; query: never; in: RestoreRequest; out: CopyInfo };
  /** The controllers: who leads, votes, catches up, or waits to be added */
  "GET /v1/controllers": { path: never; query: never; in: undefined; out: ControllerList };
  /** Remove a controller; refused while the others have no majority */
  "DELETE /v1/controllers/{id}": { path: "id"; query: never; in: undefined; out: ControllerList };
  /** Give a waiting controller a vote, in the place of another one if that is named */
  "POST /v1/controllers/{id}": { path: "id"; query: "replaces"; in: undefined; out: ControllerList };
  /** Dashboards, without their queries */
  "GET /v1/dashboards": { path: never; query: never; in: undefined; out: DashboardList };
  /** Delete a dashboard of one's own */
  "DELETE /v1/dashboards/{dashboard}": { path: "dashboard"; query: never; in: undefined; out: Change };
  /** A dashboard */
  "GET /v1/dashboards/{dashboard}": { path: "dashboard"; query: never; in: undefined; out: KeptDashboard };
  /** Make or change a dashboard; everybody may, but only the own ones */
  "PUT /v1/dashboards/{dashboard}": { path: "dashboard"; query: "version"; in: Dashboard; out: KeptDashboard };
  /** Make a link by which everybody sees a dashboard without a login until it expires, and can do nothing else */
  "POST /v1/dashboards/{dashboard}/links": { path: "dashboard"; query: never; in: LinkRequest; out: DashboardLink };
  /** Run the query of a panel, the first is 0, with values for its filters; the answer is that of POST /sql, in the form that Accept names */
  "POST /v1/dashboards/{dashboard}/panels/{panel}": { path: "dashboard" | "panel"; query: never; in: Selection; out: string };
  /** What happened in the cluster and who wanted it, the newest first */
  "GET /v1/events": { path: never; query: "table" | "limit"; in: undefined; out: EventList };
  /** Records lost by the stream's retention */
  "GET /v1/gaps": { path: never; query: never; in: undefined; out: GapList };
  /** Instances of all roles with their state, health and load */
  "GET /v1/instances": { path: never; query: never; in: undefined; out: InstanceInfos };
  /** Put a drained server back to work */
  "DELETE /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: Change };
  /** What a drain of a server would move, and what would be lost if it went without one */
  "GET /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: DrainPreview };
  /** Move all segments off a server and give it no new ones */
  "POST /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: JobInfo };
  /** Long-running work and what became of it, the newest first */
  "GET /v1/jobs": { path: never; query: "table" | "kind" | "status"; in: undefined; out: JobList };
  /** A job with its progress */
  "GET /v1/jobs/{job}": { path: "job"; query: never; in: undefined; out: JobInfo };
  /** Give a job up */
  "POST /v1/jobs/{job}/cancel": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** Let a job rest after its present step */
  "POST /v1/jobs/{job}/pause": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** The pieces of a background task, and who works on them */
  "GET /v1/jobs/{job}/pieces": { path: "job"; query: never; in: undefined; out: TaskPlan };
  /** Let a paused job go on */
  "POST /v1/jobs/{job}/resume": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** The keys that tables are encrypted with, and whether they can be used */
  "GET /v1/keys": { path: never; query: never; in: undefined; out: KeyList };
  /** Ask now whether the keys can be used, and lock tables or bring them back */
  "POST /v1/keys/check": { path: never; query: never; in: undefined; out: KeyList };
  /** The ways in which a browser may log in */
  "GET /v1/login": { path: never; query: never; in: undefined; out: LoginWays };
  /** Send a browser to the identity provider */
  "GET /v1/login/oidc": { path: never; query: "next"; in: undefined; out: string };
  /** Where the identity provider sends a browser back to */
  "GET /v1/login/oidc/callback": { path: never; query: "code" | "state"; in: undefined; out: string };
  /** Counters and lists of the whole cluster */
  "GET /v1/overview": { path: never; query: never; in: undefined; out: Overview };
  /** Row policies and masks by table */
  "GET /v1/policies": { path: never; query: never; in: undefined; out: PolicyList };
  /** Users and roles with what they were granted */
  "GET /v1/roles": { path: never; query: never; in: undefined; out: RoleList };
  /** Drop a user or role with what it was granted; refused while it owns something or a policy names it */
  "DELETE /v1/roles/{role}": { path: "role"; query: never; in: undefined; out: Change };
  /** A user or role with what it was granted */
  "GET /v1/roles/{role}": { path: "role"; query: never; in: undefined; out: RoleDoc };
  /** Make a user or role, or bring it to what the document says, its grants too */
  "PUT /v1/roles/{role}": { path: "role"; query: never; in: RoleDoc; out: Change };
  /** Queries that somebody saved */
  "GET /v1/savedQueries": { path: never; query: never; in: undefined; out: QueryList };
  /** Delete a saved query of one's own */
  "DELETE /v1/savedQueries/{name}": { path: "name"; query: never; in: undefined; out: Change };
  /** Save a query; everybody may, but change only the own ones */
  "PUT /v1/savedQueries/{name}": { path: "name"; query: "version"; in: Panel; out: SavedQuery };
  /** How many replicas each role of each tenant should have, and why */
  "GET /v1/scale": { path: never; query: "role" | "tenant"; in: undefined; out: ScaleAdvice };
  /** Log out: forget the cookie */
  "DELETE /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** Who the caller is */
  "GET /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** Log in: send name and password by basic authentication and get a cookie that stands for them */
  "POST /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** What a link shows */
  "GET /v1/shared/{token}": { path: "token"; query: never; in: undefined; out: SharedDashboard };
  /** Run the query of a panel that a link shows */
  "POST /v1/shared/{token}/panels/{panel}": { path: "token" | "panel"; query: never; in: Selection; out: string };
  /** The state of the cluster: a record per line, as JSON */
  "POST /v1/state/export": { path: never; query: "secrets"; in: undefined; out: string };
  /** How the cluster is: what is up, how much it holds, and what is wrong */
  "GET /v1/status": { path: never; query: never; in: undefined; out: ClusterStatus };
  /** Propose schema, time column and indexes for the rows of a file, or the beginning of one */
  "POST /v1/suggest": { path: never; query: "table" | "file" | "uri"; in: undefined; out: Suggestion };
  /** Propose a table for a stream, by its first records, which a server reads */
  "POST /v1/suggest/stream": { path: never; query: never; in: StreamToSuggest; out: Suggestion };
  /** Tables with their size and what is wrong with them, a page at a time */
  "GET /v1/tables": { path: never; query: "name" | "search" | "problem" | "sort" | "offset" | "limit"; in: undefined; out: TablePage };
  /** Offset ledger of every partition */
  "GET /v1/tables/{table}/audit": { path: "table"; query: never; in: undefined; out: AuditDoc };
  /** Keep a table as it is now */
  "POST /v1/tables/{table}/backup": { path: "table"; query: never; in: BackupRequest; out: BackupInfo };
  /** Make a table with the rows that another one has now, which goes on reading the stream */
  "POST /v1/tables/{table}/branch": { path: "table"; query: never; in: CloneRequest; out: CopyInfo };
  /** Make a table with the rows that another one has now; it does not read the stream */
  "POST /v1/tables/{table}/clone": { path: "table"; query: never; in: CloneRequest; out: CopyInfo };
  /** Rename a column of a live table, also in its config */
  "POST /v1/tables/{table}/columns/{column}/rename": { path: "table" | "column"; query: "to" | "dryRun"; in: undefined; out: VersionDiff };
  /** Consuming partitions with offsets, lag and freshness */
  "GET /v1/tables/{table}/consuming": { path: "table"; query: never; in: undefined; out: ConsumingList };
  /** A table with its versions and column ids */
  "GET /v1/tables/{table}/definition": { path: "table"; query: never; in: undefined; out: unknown };
  /** What differs between two definitions of a table */
  "GET /v1/tables/{table}/diff": { path: "table"; query: "from" | "to"; in: undefined; out: VersionDiff };
  /** Give a table another key, and begin to encrypt its segments anew */
  "PUT /v1/tables/{table}/key": { path: "table"; query: "type"; in: KeyChange; out: Change };
  /** Which of some files are in the table already */
  "POST /v1/tables/{table}/loadedFiles": { path: "table"; query: never; in: FileList; out: KnownFiles };
  /** Batch loads of a table */
  "GET /v1/tables/{table}/loads": { path: "table"; query: never; in: undefined; out: LoadList };
  /** Begin a batch load, or find the one of the same key */
  "POST /v1/tables/{table}/loads": { path: "table"; query: never; in: BeginRequest; out: LoadInfo };
  /** Abort a batch load: nothing of it stays */
  "DELETE /v1/tables/{table}/loads/{load}": { path: "table" | "load"; query: "reason"; in: undefined; out: LoadInfo };
  /** A batch load with its segments */
  "GET /v1/tables/{table}/loads/{load}": { path: "table" | "load"; query: never; in: undefined; out: LoadInfo };
  /** Make all staged segments visible together */
  "POST /v1/tables/{table}/loads/{load}/commit": { path: "table" | "load"; query: "segments" | "timeout"; in: undefined; out: LoadInfo };
  /** Stage a segment: servers load it, queries don't see it yet */
  "PUT /v1/tables/{table}/loads/{load}/segments/{segment}": { path: "table" | "load" | "segment"; query: "crc"; in: undefined; out: StagedSegment };
  /** Let partitions go on at other offsets: what lies ahead is skipped, what lies behind read again and replaced */
  "POST /v1/tables/{table}/offsets": { path: "table"; query: "dryRun"; in: MoveRequest; out: MovePlan };
  /** Run a JSON record through the table's decoder, transforms and filter without storing it */
  "POST /v1/tables/{table}/preview": { path: "table"; query: never; in: RecordToPreview; out: RecordPreview };
  /** Delete the rows that fulfil a condition for good, from all files */
  "POST /v1/tables/{table}/purge": { path: "table"; query: never; in: PurgeRequest; out: PurgeAnswer };
  /** What a rebalance would move, and whether anything is in its way */
  "GET /v1/tables/{table}/rebalance": { path: "table"; query: never; in: undefined; out: Preview };
  /** Give a table the definition back that it had */
  "POST /v1/tables/{table}/rollback": { path: "table"; query: "version" | "dryRun"; in: undefined; out: VersionDiff };
  /** Segments of a table, desired and observed */
  "GET /v1/tables/{table}/segments": { path: "table"; query: "search" | "status" | "faulty" | "sort" | "offset" | "limit"; in: undefined; out: SegmentList };
  /** Definitions that a table had, with who changed them and when */
  "GET /v1/tables/{table}/versions": { path: "table"; query: never; in: undefined; out: VersionList };
  /** A definition that a table had */
  "GET /v1/tables/{table}/versions/{version}": { path: "table" | "version"; query: never; in: undefined; out: VersionDoc };
  /** Begin a background task now, or show with dryRun what it would do */
  "POST /v1/tasks": { path: never; query: never; in: TaskRequest; out: TaskPlan };
  /** Make a short-lived token for a service or an embedded dashboard, which may do no more than the caller */
  "POST /v1/tokens": { path: never; query: never; in: TokenRequest; out: MadeToken };
  /** Take what is left of purged rows out of the files that tables share: blocks of written rows, the controllers' log, its archive */
  "POST /v1/wipe": { path: never; query: never; in: undefined; out: JobInfo };
  /** Brokers with addresses by table and by tenant */
  "GET /v2/brokers": { path: never; query: "state"; in: undefined; out: BrokersBy };
  /** Brokers with addresses by table */
  "GET /v2/brokers/tables": { path: never; query: "state"; in: undefined; out: Record<string, Broker[]> };
  /** Brokers with addresses of a table */
  "GET /v2/brokers/tables/{table}": { path: "table"; query: "state"; in: undefined; out: Broker[] };
  /** Brokers with addresses by tenant */
  "GET /v2/brokers/tenants": { path: never; query: "state"; in: undefined; out: Record<string, Broker[]> };
  /** Brokers with addresses of a tenant */
  "GET /v2/brokers/tenants/{tenant}": { path: "tenant"; query: "state"; in: undefined; out: Broker[] };
  /** Add a segment of Pinot (tar.gz) or of this cluster to an OFFLINE table: as body, as the only part of a form, or by the header DOWNLOAD_URI */
  "POST /v2/segments": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** Whether statements can be planned */
  "POST /validateMultiStageQuery": { path: never; query: never; in: Statements; out: Validation[] };
  /** Version of the program */
  "GET /version": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** What Pinot would keep at a path in ZooKeeper */
  "GET /zk/get": { path: never; query: "path"; in: undefined; out: ZkRecord };
  /** What stands below a path */
  "GET /zk/getChildren": { path: never; query: "path"; in: undefined; out: ZkRecord[] };
  /** Names below a path */
  "GET /zk/ls": { path: never; query: "path"; in: undefined; out: string[] };
  /** Names below a path with their sizes */
  "GET /zk/lsl": { path: never; query: "path"; in: undefined; out: Record<string, ZkStat> };
  /** Size of what stands at a path, and how much is below it */
  "GET /zk/stat": { path: never; query: "path"; in: undefined; out: ZkStat };
}
