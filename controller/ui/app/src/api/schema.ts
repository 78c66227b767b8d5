// The types of the controller's HTTP API, generated from its OpenAPI document by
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

export interface AppliedObject {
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
  "objects": AppliedObject[];
}

export interface AuditDoc {
  "hidesRows"?: boolean;
  "partitions": Partition[];
  "table": string;
}

export interface AuditReceiver {
  "address": string;
  "error"?: string;
  "name": string;
  "sent": number;
}

export interface AuditStatus {
  "error"?: string;
  "events": string[];
  "first": number;
  "hash": string;
  "inlineBytes": number;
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
  "tableExists": boolean;
  "user": string;
  "warnings"?: string[];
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
  "allowReload"?: boolean;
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
  "tables": number;
  "tenants": number;
  "totals": TableInfo;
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

export interface CreatedSigningKey {
  "kid": string;
  "secret": string;
}

export interface CreatedToken {
  "path"?: string;
  "token": string;
  "until": string;
  "user": string;
}

export interface CronTrigger {
  "CronExpression": string;
  "NextFireTime": number;
  "TimeZone": string;
  "TriggerType": string;
}

export interface Dashboard {
  "embedRoles"?: string[];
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

export interface DashboardResponse {
  "editable": boolean;
  "embedRoles"?: string[];
  "filters": Filter[];
  "name": string;
  "owner": string;
  "panels": Panel[];
  "refreshSeconds"?: number;
  "timeRange"?: string;
  "title": string;
  "version": number;
}

export interface Difference {
  "from"?: unknown;
  "path": string;
  "to"?: unknown;
}

export interface DrainPreview {
  "bytes": number;
  "fromStream": number;
  "obstacles": string[];
  "segments": number;
  "soleReplicaTables": string[];
  "soleReplicas": number;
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
  "failedTables": FailedTable[];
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

export interface FailedTable {
  "errorMessage": string;
  "tableName": string;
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
  "editable": boolean;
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

export interface LoginMethods {
  "oidc": boolean;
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

export interface MoveWatermark {
  "watermarkMs": number;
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
  "gaps": number;
  "generations": Generation[];
  "missing": number;
  "nextSeq": number;
  "partition": number;
  "problems": string[];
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
  "action": "skip" | "reread" | "recommit" | "none";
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

export interface PresignedUpload {
  "header"?: Record<string, string[]>;
  "url"?: string;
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
  "critical": boolean;
  "kind": "cluster" | "instance" | "table" | "job";
  "subject": string;
  "text": string;
}

export interface PurgeRequest {
  "droppedColumns"?: string[];
  "dryRun"?: boolean;
  "filtered"?: boolean;
  "where": string;
}

export interface PurgeResponse {
  "heldBy"?: string[];
  "job": JobInfo | null;
  "rows": number;
  "segments": Record<string, number>;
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

export interface RejectedRow {
  "offset": string;
  "reason": string;
  "timeMicros": number;
}

export interface RejectedRows {
  "count": number;
  "first": RejectedRow[];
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
  "editable": boolean;
  "height"?: number;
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

export interface SigningKeyList {
  "names": string[];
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

export interface SubtaskInfo {
  "bytes": number;
  "note"?: string;
  "reads": string[];
  "replaces": string[];
  "rows": number;
  "settings"?: unknown;
  "state"?: SubtaskState | null;
}

export interface SubtaskState {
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
  "kind"?: "table" | "view" | "materialized view";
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

export interface TagUpdate {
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

export interface TaskPlan {
  "job": JobInfo | null;
  "subtasks": SubtaskInfo[];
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
  "endpoints"?: Record<string, Record<string, string[]>>;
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
  "users": Record<string, UserResponse>;
}

export interface UserResponse {
  "password": string;
  "role": "ADMIN" | "USER";
  "username": string;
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
  "droppedColumns"?: string[];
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

/** Maps each operation to its parameter names and its request and response types. */
export interface Operations {
  /** Get the host, build and configuration of this controller */
  "GET /appconfigs": { path: never; query: never; in: undefined; out: AppConfigs };
  /** Get the authentication method */
  "GET /auth/info": { path: never; query: never; in: undefined; out: AuthInfo };
  /** Check whether the caller has a permission */
  "GET /auth/verify": { path: never; query: "tableName" | "accessType" | "endpointUrl"; in: undefined; out: boolean };
  /** Check whether the caller has a permission */
  "GET /auth/verify/v2": { path: never; query: "tableName" | "accessType" | "endpointUrl"; in: undefined; out: boolean };
  /** List brokers by table and by tenant */
  "GET /brokers": { path: never; query: "state"; in: undefined; out: BrokerNamesBy };
  /** List brokers by table */
  "GET /brokers/tables": { path: never; query: "state"; in: undefined; out: Record<string, string[]> };
  /** List the brokers of a table */
  "GET /brokers/tables/{table}": { path: "table"; query: "state"; in: undefined; out: string[] };
  /** List brokers by tenant */
  "GET /brokers/tenants": { path: never; query: "state"; in: undefined; out: Record<string, string[]> };
  /** List the brokers of a tenant */
  "GET /brokers/tenants/{tenant}": { path: "tenant"; query: "state"; in: undefined; out: string[] };
  /** Cancel a query by its client query id (option clientQueryId) */
  "DELETE /clientQuery/{broker}/{query}": { path: "broker" | "query"; query: never; in: undefined; out: Cancelled };
  /** Cancel a query by its client query id, on any broker */
  "DELETE /clientQuery/{query}": { path: "query"; query: never; in: undefined; out: Cancelled };
  /** List cluster settings */
  "GET /cluster/configs": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** Change cluster settings */
  "POST /cluster/configs": { path: never; query: never; in: Record<string, string>; out: Change };
  /** Reset a cluster setting to its default */
  "DELETE /cluster/configs/{name}": { path: "name"; query: never; in: undefined; out: Change };
  /** Get the cluster name */
  "GET /cluster/info": { path: never; query: never; in: undefined; out: ClusterInfo };
  /** List databases */
  "GET /databases": { path: never; query: never; in: undefined; out: string[] };
  /** Delete all tables with their schemas */
  "DELETE /databases/{database}": { path: "database"; query: "dryRun"; in: undefined; out: DroppedTables };
  /** Get the status of a segment on each server */
  "GET /debug/segments/{table}/{segment}": { path: "table" | "segment"; query: never; in: undefined; out: ServerState[] };
  /** List the errors of a table by segment and server */
  "GET /debug/tables/{table}": { path: "table"; query: "type" | "verbosity" | "offset" | "limit"; in: undefined; out: TableDebug[] };
  /** Re-ingest partitions from the start of a segment, replacing the existing rows */
  "DELETE /deleteSegmentsFromSequenceNum/{table}": { path: "table"; query: "segments" | "dryRun"; in: undefined; out: Rewound };
  /** Readiness check; returns OK */
  "GET /health": { path: never; query: never; in: undefined; out: string };
  /** Liveness check; returns OK */
  "GET /health/liveness": { path: never; query: never; in: undefined; out: string };
  /** Readiness check; returns OK */
  "GET /health/readiness": { path: never; query: never; in: undefined; out: string };
  /** Load a file, sent as a single form part, into an OFFLINE table */
  "POST /ingestFromFile": { path: never; query: "tableNameWithType" | "batchConfigMapStr"; in: undefined; out: Change };
  /** Load a file from S3 into an OFFLINE table */
  "POST /ingestFromURI": { path: never; query: "tableNameWithType" | "batchConfigMapStr" | "sourceURIStr"; in: undefined; out: Change };
  /** List instance ids */
  "GET /instances": { path: never; query: never; in: undefined; out: InstanceList };
  /** Register an instance before it starts. The registered tags and pool override the instance's startup flags */
  "POST /instances": { path: never; query: never; in: Announced; out: Change };
  /** Check whether instances can be safely removed */
  "GET /instances/dropInstance/validate": { path: never; query: "instanceNames"; in: undefined; out: DropCheck[] };
  /** Check which tables would have too few servers after a tag change */
  "POST /instances/updateTags/validate": { path: never; query: never; in: TagUpdate[]; out: DropCheck[] };
  /** Remove an instance that is down and holds no segments */
  "DELETE /instances/{instance}": { path: "instance"; query: never; in: undefined; out: Change };
  /** Get an instance */
  "GET /instances/{instance}": { path: "instance"; query: never; in: undefined; out: InstanceDoc };
  /** Change the tags and pool of an instance */
  "PUT /instances/{instance}": { path: "instance"; query: never; in: unknown; out: Change };
  /** Enable, drain or remove an instance; the request body specifies the new state */
  "POST /instances/{instance}/state": { path: "instance"; query: never; in: unknown; out: Change };
  /** Enable (ENABLE), drain (DISABLE) or remove (DROP) an instance */
  "PUT /instances/{instance}/state": { path: "instance"; query: "state"; in: undefined; out: Change };
  /** No-op: tag changes take effect on brokers immediately */
  "POST /instances/{instance}/updateBrokerResource": { path: "instance"; query: never; in: undefined; out: Change };
  /** Change the tags of an instance */
  "PUT /instances/{instance}/updateTags": { path: "instance"; query: "tags" | "updateBrokerResource"; in: undefined; out: Change };
  /** List invalid controller settings. The list is always empty, because a controller with invalid settings does not start */
  "GET /invalidconfigs": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** Get the lead controller of each table; one controller leads all tables */
  "GET /leader/tables": { path: never; query: never; in: undefined; out: TableLeaders };
  /** Get the lead controller of a table */
  "GET /leader/tables/{table}": { path: "table"; query: never; in: undefined; out: TableLeaders };
  /** List the ids of live instances */
  "GET /liveinstances": { path: never; query: never; in: undefined; out: InstanceIDs };
  /** List the loggers of this process */
  "GET /loggers": { path: never; query: never; in: undefined; out: string[] };
  /** Get the level of a logger */
  "GET /loggers/{logger}": { path: "logger"; query: never; in: undefined; out: LoggerInfo };
  /** Set the level of a logger in this process */
  "PUT /loggers/{logger}": { path: "logger"; query: "level"; in: undefined; out: LoggerInfo };
  /** List logical tables */
  "GET /logicalTables": { path: never; query: never; in: undefined; out: string[] };
  /** Create a logical table that combines several physical tables. It uses the schema that has the same name as the logical table */
  "POST /logicalTables": { path: never; query: never; in: LogicalTable; out: Change };
  /** Delete a logical table, keeping its physical tables and schema */
  "DELETE /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: undefined; out: Change };
  /** Get the config of a logical table */
  "GET /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: undefined; out: LogicalTable };
  /** Atomically change the physical tables of a logical table */
  "PUT /logicalTables/{logicalTable}": { path: "logicalTable"; query: never; in: LogicalTable; out: Change };
  /** List minions and their load */
  "GET /minions/status": { path: never; query: "status" | "limit"; in: undefined; out: MinionsStatus };
  /** Get this OpenAPI description */
  "GET /openapi.json": { path: never; query: never; in: undefined; out: unknown };
  /** List the leader's periodic tasks */
  "GET /periodictask/names": { path: never; query: never; in: undefined; out: string[] };
  /** Run a periodic task now (administrators only) */
  "GET /periodictask/run": { path: never; query: "taskname" | "tableName" | "type"; in: undefined; out: TaskRun };
  /** Run a periodic task now */
  "POST /periodictask/run": { path: never; query: "taskname" | "tableName" | "type"; in: undefined; out: TaskRun };
  /** Liveness check; returns GOOD */
  "GET /pinot-controller/admin": { path: never; query: never; in: undefined; out: string };
  /** List running queries, keyed by broker and query ID */
  "GET /queries": { path: never; query: never; in: undefined; out: Record<string, Record<string, string>> };
  /** List the tables that a statement reads */
  "POST /query/tableNames": { path: never; query: never; in: SqlRequest; out: string[] };
  /** Cancel a query; users can always cancel their own queries */
  "DELETE /query/{broker}/{query}": { path: "broker" | "query"; query: never; in: undefined; out: Cancelled };
  /** Get the progress of a rebalance */
  "GET /rebalanceStatus/{job}": { path: "job"; query: never; in: undefined; out: Record<string, unknown> };
  /** List schemas */
  "GET /schemas": { path: never; query: never; in: undefined; out: string[] };
  /** Create or update a schema */
  "POST /schemas": { path: never; query: "override" | "force"; in: SchemaDoc; out: Change };
  /** List the supported column data types */
  "GET /schemas/fieldSpec": { path: never; query: never; in: undefined; out: FieldSpecs };
  /** List schemas with their column counts */
  "GET /schemas/info": { path: never; query: never; in: undefined; out: SchemasInfo };
  /** Validate a schema */
  "POST /schemas/validate": { path: never; query: never; in: SchemaDoc; out: SchemaDoc };
  /** Delete a schema that no table uses */
  "DELETE /schemas/{schema}": { path: "schema"; query: never; in: undefined; out: Change };
  /** Get a schema as it was submitted */
  "GET /schemas/{schema}": { path: "schema"; query: never; in: undefined; out: SchemaDoc };
  /** Update a schema. You can add, widen and drop columns even while a table uses the schema */
  "PUT /schemas/{schema}": { path: "schema"; query: "force"; in: SchemaDoc; out: Change };
  /** Upload a Pinot (tar.gz) or Alluvium segment to an OFFLINE table. Send the segment as the request body or as a single form part, or give its location in the DOWNLOAD_URI header */
  "POST /segments": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** Accept a batch of segment metadata in Pinot's push format, and add the listed segments one at a time */
  "POST /segments/batchUpload": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** Get the progress of a reload */
  "GET /segments/segmentReloadStatus/{jobId}": { path: "jobId"; query: never; in: undefined; out: ReloadState };
  /** Delete all sealed segments of a table */
  "DELETE /segments/{table}": { path: "table"; query: "type"; in: undefined; out: Change };
  /** List the segments of a table */
  "GET /segments/{table}": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: (Record<string, string[]>)[] };
  /** Delete the sealed segments that are entirely within a time range */
  "DELETE /segments/{table}/choose": { path: "table"; query: "startTimestamp" | "endTimestamp" | "excludeOverlapping"; in: undefined; out: Change };
  /** Get the checksums of the sealed segments of a table */
  "GET /segments/{table}/crc": { path: "table"; query: "offset" | "limit"; in: undefined; out: Record<string, string> };
  /** Delete sealed segments */
  "POST /segments/{table}/delete": { path: "table"; query: never; in: string[]; out: Change };
  /** Complete a segment replacement atomically */
  "POST /segments/{table}/endReplaceSegments": { path: "table"; query: "type" | "segmentLineageEntryId" | "cleanup"; in: undefined; out: Change };
  /** List segments whose rows belong to more than one partition, as defined for a column in segmentPartitionConfig */
  "GET /segments/{table}/invalidPartitionMetadata": { path: "table"; query: "partitionColumn"; in: undefined; out: Record<string, string> };
  /** List, by server, the segments whose files do not match the current table config */
  "GET /segments/{table}/isStale": { path: "table"; query: never; in: undefined; out: Record<string, StaleSegments> };
  /** Get the segment lineage of a table */
  "GET /segments/{table}/lineage": { path: "table"; query: "type"; in: undefined; out: Lineage };
  /** Get the metadata of all segments of a table */
  "GET /segments/{table}/metadata": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: Record<string, Record<string, string>> };
  /** Check whether servers are still building the configured indexes */
  "GET /segments/{table}/needReload": { path: "table"; query: "type" | "verbose"; in: undefined; out: ReloadNeed };
  /** Start a job that completes when all segments have the configured indexes */
  "POST /segments/{table}/reload": { path: "table"; query: "type" | "forceDownload"; in: undefined; out: Change };
  /** Reset a table's segments: verify and refetch files, reopen streams and clear retry backoff */
  "POST /segments/{table}/reset": { path: "table"; query: "targetInstance" | "errorSegmentsOnly"; in: undefined; out: Change };
  /** Revert a segment replacement. This is possible only while the old segments are still retained */
  "POST /segments/{table}/revertReplaceSegments": { path: "table"; query: "type" | "segmentLineageEntryId" | "forceRevert"; in: undefined; out: Change };
  /** List the segments with rows in a time range */
  "GET /segments/{table}/select": { path: "table"; query: "startTimestamp" | "endTimestamp" | "excludeOverlapping" | "offset" | "limit"; in: undefined; out: (Record<string, string[]>)[] };
  /** List segments by server */
  "GET /segments/{table}/servers": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: ServerSegments[] };
  /** Start a segment replacement; upload the new segments with POST /segments */
  "POST /segments/{table}/startReplaceSegments": { path: "table"; query: "type" | "forceCleanup"; in: ReplaceRequest; out: ReplaceEntry };
  /** Get the target tier of each segment of a table */
  "GET /segments/{table}/tiers": { path: "table"; query: never; in: undefined; out: SegmentTiers };
  /** No-op: a segment's time range always matches its rows */
  "POST /segments/{table}/updateZKTimeInterval": { path: "table"; query: never; in: undefined; out: Change };
  /** Retry uploading segments that are missing from the deep store */
  "POST /segments/{table}/uploadFromServerToDeepstore": { path: "table"; query: "segmentNames"; in: undefined; out: Change };
  /** Get the metadata of all segments of a table */
  "GET /segments/{table}/zkmetadata": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: Record<string, Record<string, string>> };
  /** Delete a sealed segment */
  "DELETE /segments/{table}/{segment}": { path: "table" | "segment"; query: "lost"; in: undefined; out: Change };
  /** Download a segment file */
  "GET /segments/{table}/{segment}": { path: "table" | "segment"; query: never; in: undefined; out: string };
  /** Get the metadata of a segment */
  "GET /segments/{table}/{segment}/metadata": { path: "table" | "segment"; query: never; in: undefined; out: Record<string, string> };
  /** Start a job that completes when a segment has the configured indexes */
  "POST /segments/{table}/{segment}/reload": { path: "table" | "segment"; query: "type" | "forceDownload"; in: undefined; out: Change };
  /** Reset the replicas of a segment */
  "POST /segments/{table}/{segment}/reset": { path: "table" | "segment"; query: "targetInstance"; in: undefined; out: Change };
  /** Get the target tier of a segment */
  "GET /segments/{table}/{segment}/tiers": { path: "table" | "segment"; query: never; in: undefined; out: SegmentTiers };
  /** Run a query on a broker */
  "GET /sql": { path: never; query: "sql" | "queryOptions"; in: undefined; out: unknown };
  /** Run a query on a broker */
  "POST /sql": { path: never; query: never; in: SqlRequest; out: unknown };
  /** Get the start time of this controller */
  "GET /start-time": { path: never; query: never; in: undefined; out: string };
  /** List the jobs of a table, keyed by job ID */
  "GET /table/{table}/jobs": { path: "table"; query: "type"; in: undefined; out: Record<string, PinotJob> };
  /** List tables */
  "GET /tableConfigs": { path: never; query: never; in: undefined; out: string[] };
  /** Create a schema and its table together */
  "POST /tableConfigs": { path: never; query: never; in: Combined; out: Change };
  /** Validate a schema and table config and return them unchanged; tuners are not supported */
  "POST /tableConfigs/tune": { path: never; query: never; in: Combined; out: Combined };
  /** Validate a schema and its table config */
  "POST /tableConfigs/validate": { path: never; query: never; in: Combined; out: CheckedTable };
  /** Delete a table and its schema */
  "DELETE /tableConfigs/{table}": { path: "table"; query: never; in: undefined; out: Change };
  /** Get the schema and config of a table */
  "GET /tableConfigs/{table}": { path: "table"; query: never; in: undefined; out: Combined };
  /** Atomically update the schema and config of a live table */
  "PUT /tableConfigs/{table}": { path: "table"; query: "dryRun" | "force" | "forgetErasures"; in: Combined; out: VersionDiff };
  /** List tables */
  "GET /tables": { path: never; query: "type"; in: undefined; out: TableList };
  /** Create a table from an existing schema */
  "POST /tables": { path: never; query: never; in: unknown; out: Change };
  /** Get the progress of a forceCommit */
  "GET /tables/forceCommitStatus/{jobId}": { path: "jobId"; query: never; in: undefined; out: CommitStatus };
  /** List live brokers by table. Each table name appears both with and without its _OFFLINE or _REALTIME suffix */
  "GET /tables/livebrokers": { path: never; query: "tables"; in: undefined; out: Record<string, Broker[]> };
  /** Validate a table config */
  "POST /tables/validate": { path: never; query: never; in: unknown; out: TableConfigs };
  /** Delete a table with its segments */
  "DELETE /tables/{table}": { path: "table"; query: "type"; in: undefined; out: Change };
  /** Get the config of a table, keyed by table type (OFFLINE or REALTIME) */
  "GET /tables/{table}": { path: "table"; query: "type"; in: undefined; out: TableConfigs };
  /** Update a live table's indexes, stream settings, retention or replication */
  "PUT /tables/{table}": { path: "table"; query: never; in: unknown; out: Change };
  /** Get the row count, segment count and size of a table */
  "GET /tables/{table}/aggregateMetadata": { path: "table"; query: "type" | "columns"; in: undefined; out: TableMetadata };
  /** Assign servers according to the table config */
  "POST /tables/{table}/assignInstances": { path: "table"; query: "type" | "dryRun"; in: undefined; out: Record<string, PinotParts> };
  /** List segments that no server is serving, by partition */
  "GET /tables/{table}/badLLCSegmentsPerPartition": { path: "table"; query: never; in: undefined; out: Record<string, string[]> };
  /** Get the offset at which each partition would resume if its unsealed rows were lost */
  "GET /tables/{table}/consumerWatermarks": { path: "table"; query: never; in: undefined; out: Watermarks };
  /** Get the offsets and lag of consuming segments */
  "GET /tables/{table}/consumingSegmentsInfo": { path: "table"; query: never; in: undefined; out: ConsumingSegments };
  /** Get the actual placement of each segment (external view) */
  "GET /tables/{table}/externalview": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: StatesByType };
  /** Seal consuming segments now */
  "POST /tables/{table}/forceCommit": { path: "table"; query: "partitions" | "segments" | "batchSize"; in: undefined; out: ForceCommit };
  /** Get the desired placement of each segment (ideal state) */
  "GET /tables/{table}/idealstate": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: StatesByType };
  /** For each column and index type, count the sealed segments that have the index */
  "GET /tables/{table}/indexes": { path: "table"; query: "type"; in: undefined; out: IndexCounts };
  /** Return to automatic assignment of servers */
  "DELETE /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: undefined; out: Change };
  /** List servers by partition and replica group */
  "GET /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: undefined; out: Record<string, PinotParts> };
  /** Assign servers to replica groups manually */
  "PUT /tables/{table}/instancePartitions": { path: "table"; query: "type"; in: unknown; out: Record<string, PinotParts> };
  /** List the brokers and servers of a table */
  "GET /tables/{table}/instances": { path: "table"; query: "type"; in: undefined; out: TableInstances };
  /** Get the row count, segment count and size of a table */
  "GET /tables/{table}/metadata": { path: "table"; query: "type" | "columns"; in: undefined; out: TableMetadata };
  /** Seal the consuming segments and pause ingestion */
  "POST /tables/{table}/pauseConsumption": { path: "table"; query: "comment"; in: undefined; out: PauseStatus };
  /** Get the pause status of a table and its consuming segments */
  "GET /tables/{table}/pauseStatus": { path: "table"; query: never; in: undefined; out: PauseStatus };
  /** Pause ingestion from the table's topic; same as pauseConsumption */
  "POST /tables/{table}/pauseTopicConsumption": { path: "table"; query: "topicIndices" | "comment"; in: undefined; out: PauseStatus };
  /** List the segments that have errors on each server. Also list segments that are complete but not yet committed */
  "GET /tables/{table}/pauselessDebugInfo": { path: "table"; query: never; in: undefined; out: Unfinished };
  /** Cancel the rebalance of a table */
  "DELETE /tables/{table}/rebalance": { path: "table"; query: "type"; in: undefined; out: string[] };
  /** Rebalance the segments of a table across its servers */
  "POST /tables/{table}/rebalance": { path: "table"; query: "type" | "dryRun" | "includeConsuming" | "minAvailableReplicas" | "batchSizePerServer" | "externalViewStabilizationTimeoutInMs"; in: undefined; out: PinotRebalance };
  /** No-op: tag changes take effect on brokers immediately */
  "POST /tables/{table}/rebuildBrokerResourceFromHelixTags": { path: "table"; query: never; in: undefined; out: Change };
  /** Replace one server with another */
  "POST /tables/{table}/replaceInstance": { path: "table"; query: "type" | "oldInstanceId" | "newInstanceId"; in: undefined; out: Record<string, PinotParts> };
  /** Resume a paused table or stopped partitions */
  "POST /tables/{table}/resumeConsumption": { path: "table"; query: "consumeFrom" | "partitions" | "force"; in: undefined; out: PauseStatus };
  /** Resume ingestion from the table's topic; same as resumeConsumption */
  "POST /tables/{table}/resumeTopicConsumption": { path: "table"; query: "topicIndices" | "consumeFrom"; in: undefined; out: PauseStatus };
  /** Get the schema of a table, using Pinot types */
  "GET /tables/{table}/schema": { path: "table"; query: never; in: undefined; out: SchemaDoc };
  /** List segments with their status, which shows whether all, some or none of their replicas are serving queries */
  "GET /tables/{table}/segmentsStatus": { path: "table"; query: "type" | "offset" | "limit"; in: undefined; out: SegmentStatus[] };
  /** Get the size of a table */
  "GET /tables/{table}/size": { path: "table"; query: "offset" | "limit"; in: undefined; out: TableSize };
  /** Check whether a table is enabled */
  "GET /tables/{table}/state": { path: "table"; query: "type"; in: undefined; out: TableState };
  /** Enable or disable a table; a disabled table does not ingest or serve queries */
  "PUT /tables/{table}/state": { path: "table"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** Get the creation time of a table */
  "GET /tables/{table}/stats": { path: "table"; query: "type"; in: undefined; out: TableStats };
  /** Get the ingestion status of a table */
  "GET /tables/{table}/status": { path: "table"; query: "type"; in: undefined; out: TableStatus };
  /** Reset the time boundary of a hybrid table so that the boundary advances automatically as files are loaded */
  "DELETE /tables/{table}/timeBoundary": { path: "table"; query: never; in: undefined; out: Change };
  /** Get the time boundary of a hybrid table */
  "GET /tables/{table}/timeBoundary": { path: "table"; query: never; in: undefined; out: BoundaryInfo };
  /** Set the time boundary of a hybrid table to the timestamp of the newest row in its OFFLINE table */
  "POST /tables/{table}/timeBoundary": { path: "table"; query: "time"; in: undefined; out: Change };
  /** No-op: a partition's metrics are removed automatically when its consumer is removed */
  "DELETE /tables/{table}/{instance}/ingestionMetrics": { path: "table" | "instance"; query: never; in: undefined; out: Change };
  /** Start a task with custom settings */
  "POST /tasks/execute": { path: never; query: never; in: AdhocTask; out: Record<string, string> };
  /** Get the results of recent task generation runs */
  "GET /tasks/generator/{table}/{taskType}/debug": { path: "table" | "taskType"; query: never; in: undefined; out: TaskGenerator[] };
  /** Release the lock that a task of the given type holds on a table. This cancels the task */
  "DELETE /tasks/lock/forceRelease": { path: never; query: "tableNameWithType" | "taskType"; in: undefined; out: Change };
  /** Generate and start tasks now */
  "POST /tasks/schedule": { path: never; query: "taskType" | "tableName"; in: undefined; out: Record<string, string> };
  /** List task schedules */
  "GET /tasks/scheduler/information": { path: never; query: never; in: undefined; out: SchedulerInfo };
  /** Get the schedule of a task type for a table */
  "GET /tasks/scheduler/jobDetails": { path: never; query: "tableName" | "taskType"; in: undefined; out: ScheduledJob };
  /** List the tables and task types that have a schedule */
  "GET /tasks/scheduler/jobKeys": { path: never; query: never; in: undefined; out: JobKey[] };
  /** Get the last reported subtask progress of each worker */
  "GET /tasks/subtask/workers/progress": { path: never; query: "minionWorkerIds" | "subTaskState"; in: undefined; out: Record<string, Record<string, string>> };
  /** Get the configs of selected subtasks */
  "GET /tasks/subtask/{taskName}/config": { path: "taskName"; query: "subtaskNames"; in: undefined; out: Record<string, PinotTaskConfig> };
  /** Get the last reported progress of selected subtasks */
  "GET /tasks/subtask/{taskName}/progress": { path: "taskName"; query: "subtaskNames"; in: undefined; out: Record<string, string> };
  /** Get the state of each subtask */
  "GET /tasks/subtask/{taskName}/state": { path: "taskName"; query: never; in: undefined; out: Record<string, string> };
  /** Count running and waiting subtasks by tenant and type */
  "GET /tasks/summary": { path: never; query: "tenant"; in: undefined; out: TaskSummary };
  /** Cancel and delete a task */
  "DELETE /tasks/task/{taskName}": { path: "taskName"; query: never; in: undefined; out: Change };
  /** Get the configs of a task's subtasks */
  "GET /tasks/task/{taskName}/config": { path: "taskName"; query: never; in: undefined; out: PinotTaskConfig[] };
  /** Get a task with its subtasks */
  "GET /tasks/task/{taskName}/debug": { path: "taskName"; query: "verbosity"; in: undefined; out: TaskDebug };
  /** Get the settings that a task was created with */
  "GET /tasks/task/{taskName}/runtime/config": { path: "taskName"; query: never; in: undefined; out: Record<string, string> };
  /** Get the state of a task */
  "GET /tasks/task/{taskName}/state": { path: "taskName"; query: never; in: undefined; out: string };
  /** List background task types */
  "GET /tasks/tasktypes": { path: never; query: never; in: undefined; out: string[] };
  /** Cancel and delete all tasks of the given type */
  "DELETE /tasks/{taskType}": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Delete the finished tasks of the given type */
  "PUT /tasks/{taskType}/cleanup": { path: "taskType"; query: never; in: undefined; out: Change };
  /** List the tasks of the given type with their subtasks */
  "GET /tasks/{taskType}/debug": { path: "taskType"; query: "verbosity"; in: undefined; out: Record<string, TaskDebug> };
  /** Resume the tasks of the given type */
  "PUT /tasks/{taskType}/resume": { path: "taskType"; query: never; in: undefined; out: Change };
  /** Get the queue state of a task type: IN_PROGRESS or STOPPED */
  "GET /tasks/{taskType}/state": { path: "taskType"; query: never; in: undefined; out: string };
  /** Pause all tasks of the given type and stop scheduling new ones */
  "PUT /tasks/{taskType}/stop": { path: "taskType"; query: never; in: undefined; out: Change };
  /** For each task of the given type, count its subtasks by state */
  "GET /tasks/{taskType}/taskcounts": { path: "taskType"; query: never; in: undefined; out: Record<string, TaskCount> };
  /** List the tasks of the given type */
  "GET /tasks/{taskType}/tasks": { path: "taskType"; query: never; in: undefined; out: string[] };
  /** Count the tasks of the given type */
  "GET /tasks/{taskType}/tasks/count": { path: "taskType"; query: never; in: undefined; out: number };
  /** Get the state of each task of the given type */
  "GET /tasks/{taskType}/taskstates": { path: "taskType"; query: never; in: undefined; out: Record<string, string> };
  /** List a table's tasks of the given type, with their subtasks */
  "GET /tasks/{taskType}/{table}/debug": { path: "taskType" | "table"; query: "verbosity"; in: undefined; out: Record<string, TaskDebug> };
  /** Reset a table's watermark (progress marker) for the given task type */
  "DELETE /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: undefined; out: Change };
  /** Get a table's watermark (progress marker) for the given task type */
  "GET /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: undefined; out: TaskNode };
  /** Set the time (watermark) from which RealtimeToOfflineSegmentsTask starts moving rows. The task assumes that rows older than the watermark are already in the OFFLINE table */
  "PUT /tasks/{taskType}/{table}/metadata": { path: "taskType" | "table"; query: never; in: MoveWatermark; out: Change };
  /** Get the states of a table's tasks of the given type */
  "GET /tasks/{taskType}/{table}/state": { path: "taskType" | "table"; query: never; in: undefined; out: Record<string, string> };
  /** List tenants */
  "GET /tenants": { path: never; query: never; in: undefined; out: TenantNames };
  /** Create a tenant from untagged instances */
  "POST /tenants": { path: never; query: never; in: unknown; out: Change };
  /** Resize a tenant */
  "PUT /tenants": { path: never; query: never; in: unknown; out: Change };
  /** Cancel the rebalance of a tenant */
  "DELETE /tenants/rebalance/{job}": { path: "job"; query: never; in: undefined; out: Change };
  /** Get the progress of a tenant rebalance */
  "GET /tenants/rebalanceStatus/{job}": { path: "job"; query: never; in: undefined; out: Record<string, unknown> };
  /** Delete a tenant by untagging its instances. The request is rejected if a table uses the tenant */
  "DELETE /tenants/{tenant}": { path: "tenant"; query: "type"; in: undefined; out: Change };
  /** List the instances of a tenant */
  "GET /tenants/{tenant}": { path: "tenant"; query: "type"; in: undefined; out: TenantMembers };
  /** Enable or disable all tables of a tenant */
  "POST /tenants/{tenant}": { path: "tenant"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** List servers by partition and replica group. All tables of the tenant must have the same server assignment */
  "GET /tenants/{tenant}/instancePartitions": { path: "tenant"; query: "instancePartitionType"; in: undefined; out: PinotParts };
  /** Assign servers to replica groups for all tables of a tenant */
  "PUT /tenants/{tenant}/instancePartitions": { path: "tenant"; query: "instancePartitionType"; in: PinotParts; out: PinotParts };
  /** List the instances of a tenant by type */
  "GET /tenants/{tenant}/metadata": { path: "tenant"; query: "type"; in: undefined; out: Record<string, unknown> };
  /** Enable or disable all tables of a tenant */
  "POST /tenants/{tenant}/metadata": { path: "tenant"; query: "type" | "state" | "comment"; in: undefined; out: Change };
  /** Rebalance all tables of a tenant */
  "POST /tenants/{tenant}/rebalance": { path: "tenant"; query: "degreeOfParallelism" | "dryRun"; in: undefined; out: Record<string, unknown> };
  /** List the rebalances of a tenant */
  "GET /tenants/{tenant}/rebalanceJobs": { path: "tenant"; query: never; in: undefined; out: JobInfo[] };
  /** List the tables of a tenant */
  "GET /tenants/{tenant}/tables": { path: "tenant"; query: "type"; in: undefined; out: TableList };
  /** List time series query languages; always empty */
  "GET /timeseries/languages": { path: never; query: never; in: undefined; out: string[] };
  /** Get the uptime of this controller in seconds */
  "GET /uptime": { path: never; query: never; in: undefined; out: string };
  /** List users and their roles */
  "GET /users": { path: never; query: never; in: undefined; out: UserList };
  /** Create a user with a username, password and role. The role is ADMIN or USER. USER gives read access, which you can limit to a list of tables */
  "POST /users": { path: never; query: never; in: UserDoc; out: Change };
  /** Delete a user */
  "DELETE /users/{user}": { path: "user"; query: "component"; in: undefined; out: Change };
  /** Get a user's role */
  "GET /users/{user}": { path: "user"; query: "component"; in: undefined; out: Record<string, UserResponse> };
  /** Change a user's password or role; users can always change their own password */
  "PUT /users/{user}": { path: "user"; query: "component" | "passwordChanged"; in: UserDoc; out: Change };
  /** Get cluster activity for the last hour, or since the current leader was elected if that is more recent */
  "GET /v1/activity": { path: never; query: never; in: undefined; out: ActivityList };
  /** Apply schemas, table configs, roles and clusterConfigs atomically */
  "POST /v1/apply": { path: never; query: "dryRun" | "prune" | "force"; in: ApplyRequest; out: ApplyResult };
  /** Get the audit log status: policy, first and last entry, and external destinations */
  "GET /v1/audit": { path: never; query: never; in: undefined; out: AuditStatus };
  /** Read a page of the audit log, with one hash-chained entry per line. The response is empty if there are no more entries */
  "GET /v1/audit/entries": { path: never; query: "from"; in: undefined; out: string };
  /** List table backups */
  "GET /v1/backups": { path: never; query: never; in: undefined; out: BackupList };
  /** Delete a backup and its files, except files that are still in use */
  "DELETE /v1/backups/{backup}": { path: "backup"; query: never; in: undefined; out: Change };
  /** Restore a backup to a new table */
  "POST /v1/backups/{backup}/restore": { path: "backup"; query: never; in: RestoreRequest; out: CopyInfo };
  /** List controllers and their status: leader, voter, catching up or waiting to be added */
  "GET /v1/controllers": { path: never; query: never; in: undefined; out: ControllerList };
  /** Remove a controller; rejected if the remaining controllers would have no quorum */
  "DELETE /v1/controllers/{id}": { path: "id"; query: never; in: undefined; out: ControllerList };
  /** Add a controller that is waiting to join. It becomes a voting member and can optionally replace another controller */
  "POST /v1/controllers/{id}": { path: "id"; query: "replaces"; in: undefined; out: ControllerList };
  /** List dashboards, without their queries */
  "GET /v1/dashboards": { path: never; query: never; in: undefined; out: DashboardList };
  /** Delete a dashboard that you own */
  "DELETE /v1/dashboards/{dashboard}": { path: "dashboard"; query: never; in: undefined; out: Change };
  /** Get a dashboard */
  "GET /v1/dashboards/{dashboard}": { path: "dashboard"; query: never; in: undefined; out: DashboardResponse };
  /** Create a dashboard, or update one that you own */
  "PUT /v1/dashboards/{dashboard}": { path: "dashboard"; query: "version"; in: Dashboard; out: DashboardResponse };
  /** Create an expiring link that gives read-only access to a dashboard without a login */
  "POST /v1/dashboards/{dashboard}/links": { path: "dashboard"; query: never; in: LinkRequest; out: DashboardLink };
  /** Run the query of a dashboard panel with the given filter values. Panels are numbered from 0. The response is the same as for POST /sql, and the Accept header selects its format */
  "POST /v1/dashboards/{dashboard}/panels/{panel}": { path: "dashboard" | "panel"; query: never; in: Selection; out: string };
  /** List cluster events and who initiated them, newest first */
  "GET /v1/events": { path: never; query: "table" | "limit"; in: undefined; out: EventList };
  /** List the ranges of records that were lost or skipped, for example because they expired from the stream */
  "GET /v1/gaps": { path: never; query: never; in: undefined; out: GapList };
  /** List all instances with their state, health and load */
  "GET /v1/instances": { path: never; query: never; in: undefined; out: InstanceInfos };
  /** Return a drained server to service */
  "DELETE /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: Change };
  /** Preview draining a server. Shows what would move, and what would be lost if you removed the server without draining it */
  "GET /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: DrainPreview };
  /** Drain a server: move all its segments away and assign no new ones */
  "POST /v1/instances/{instance}/drain": { path: "instance"; query: never; in: undefined; out: JobInfo };
  /** List long-running jobs and their status, newest first */
  "GET /v1/jobs": { path: never; query: "table" | "kind" | "status"; in: undefined; out: JobList };
  /** Get a job and its progress */
  "GET /v1/jobs/{job}": { path: "job"; query: never; in: undefined; out: JobInfo };
  /** Cancel a job */
  "POST /v1/jobs/{job}/cancel": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** Pause a job after its current step */
  "POST /v1/jobs/{job}/pause": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** Resume a paused job */
  "POST /v1/jobs/{job}/resume": { path: "job"; query: "reason"; in: undefined; out: JobInfo };
  /** List the subtasks of a background task and their workers */
  "GET /v1/jobs/{job}/subtasks": { path: "job"; query: never; in: undefined; out: TaskPlan };
  /** List table encryption keys and their status */
  "GET /v1/keys": { path: never; query: never; in: undefined; out: KeyList };
  /** Check now whether the encryption keys are accessible. Tables are locked if their key is unavailable, and unlocked if it is available again */
  "POST /v1/keys/check": { path: never; query: never; in: undefined; out: KeyList };
  /** List the login methods available to browsers */
  "GET /v1/login": { path: never; query: never; in: undefined; out: LoginMethods };
  /** Redirect a browser to the identity provider */
  "GET /v1/login/oidc": { path: never; query: "next"; in: undefined; out: string };
  /** Handle the callback from the identity provider */
  "GET /v1/login/oidc/callback": { path: never; query: "code" | "state"; in: undefined; out: string };
  /** Get an overview of the cluster: its instances, tenants, tables and summary counts */
  "GET /v1/overview": { path: never; query: never; in: undefined; out: Overview };
  /** List row policies and column masks by table */
  "GET /v1/policies": { path: never; query: never; in: undefined; out: PolicyList };
  /** List users and roles with their grants */
  "GET /v1/roles": { path: never; query: never; in: undefined; out: RoleList };
  /** Drop a user or role and its grants. The request is rejected if the role owns objects or is used in a policy */
  "DELETE /v1/roles/{role}": { path: "role"; query: never; in: undefined; out: Change };
  /** Get a user or role with its grants */
  "GET /v1/roles/{role}": { path: "role"; query: never; in: undefined; out: RoleDoc };
  /** Create or replace a user or role, including its grants */
  "PUT /v1/roles/{role}": { path: "role"; query: never; in: RoleDoc; out: Change };
  /** List the names of a role's signing keys */
  "GET /v1/roles/{role}/signingKeys": { path: "role"; query: never; in: undefined; out: SigningKeyList };
  /** Revoke a signing key and all tokens that it signed */
  "DELETE /v1/roles/{role}/signingKeys/{name}": { path: "role" | "name"; query: never; in: undefined; out: Change };
  /** Create a key with which an application signs tokens for a role. Only this response contains the secret */
  "POST /v1/roles/{role}/signingKeys/{name}": { path: "role" | "name"; query: never; in: undefined; out: CreatedSigningKey };
  /** List saved queries */
  "GET /v1/savedQueries": { path: never; query: never; in: undefined; out: QueryList };
  /** Delete a saved query that you own */
  "DELETE /v1/savedQueries/{name}": { path: "name"; query: never; in: undefined; out: Change };
  /** Save a query, or update one that you own */
  "PUT /v1/savedQueries/{name}": { path: "name"; query: "version"; in: Panel; out: SavedQuery };
  /** Get the recommended number of instances for each component type and tenant, with the reason */
  "GET /v1/scale": { path: never; query: "role" | "tenant"; in: undefined; out: ScaleAdvice };
  /** Log out and clear the session cookie */
  "DELETE /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** Get the current user */
  "GET /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** Log in with basic authentication and receive a session cookie */
  "POST /v1/session": { path: never; query: never; in: undefined; out: SessionInfo };
  /** Get a shared dashboard */
  "GET /v1/shared/{token}": { path: "token"; query: never; in: undefined; out: SharedDashboard };
  /** Run a panel's query on a shared dashboard */
  "POST /v1/shared/{token}/panels/{panel}": { path: "token" | "panel"; query: never; in: Selection; out: string };
  /** Export the cluster state as JSON Lines */
  "POST /v1/state/export": { path: never; query: "secrets"; in: undefined; out: string };
  /** Get a cluster summary: instance status, data size and problems */
  "GET /v1/status": { path: never; query: never; in: undefined; out: ClusterStatus };
  /** Suggest a schema, time column and indexes based on a file, or on the beginning of a file */
  "POST /v1/suggest": { path: never; query: "table" | "file" | "uri"; in: undefined; out: Suggestion };
  /** Suggest a table definition from the first records of a stream */
  "POST /v1/suggest/stream": { path: never; query: never; in: StreamToSuggest; out: Suggestion };
  /** List tables with their size and problems, one page at a time */
  "GET /v1/tables": { path: never; query: "name" | "search" | "problem" | "sort" | "offset" | "limit"; in: undefined; out: TablePage };
  /** Get the ranges of stream offsets that the table has ingested from each partition */
  "GET /v1/tables/{table}/audit": { path: "table"; query: never; in: undefined; out: AuditDoc };
  /** Back up a table */
  "POST /v1/tables/{table}/backup": { path: "table"; query: never; in: BackupRequest; out: BackupInfo };
  /** Create a branch: a clone of the table's current rows that continues to consume the stream */
  "POST /v1/tables/{table}/branch": { path: "table"; query: never; in: CloneRequest; out: CopyInfo };
  /** Clone a table's current rows; the clone does not consume the stream */
  "POST /v1/tables/{table}/clone": { path: "table"; query: never; in: CloneRequest; out: CopyInfo };
  /** Rename a column of a live table, and update the references to the column in the table config */
  "POST /v1/tables/{table}/columns/{column}/rename": { path: "table" | "column"; query: "to" | "dryRun"; in: undefined; out: VersionDiff };
  /** List consuming partitions with their offsets, lag and freshness */
  "GET /v1/tables/{table}/consuming": { path: "table"; query: never; in: undefined; out: ConsumingList };
  /** Get a table definition with its versions and column ids */
  "GET /v1/tables/{table}/definition": { path: "table"; query: never; in: undefined; out: unknown };
  /** Compare two versions of a table definition */
  "GET /v1/tables/{table}/diff": { path: "table"; query: "from" | "to"; in: undefined; out: VersionDiff };
  /** Change a table's encryption key and start re-encrypting its segments */
  "PUT /v1/tables/{table}/key": { path: "table"; query: "type"; in: KeyChange; out: Change };
  /** Check which files have already been loaded into a table */
  "POST /v1/tables/{table}/loadedFiles": { path: "table"; query: never; in: FileList; out: KnownFiles };
  /** List the batch loads of a table */
  "GET /v1/tables/{table}/loads": { path: "table"; query: never; in: undefined; out: LoadList };
  /** Start a batch load, or return the existing load that has the same idempotency key */
  "POST /v1/tables/{table}/loads": { path: "table"; query: never; in: BeginRequest; out: LoadInfo };
  /** Abort a batch load and discard its segments */
  "DELETE /v1/tables/{table}/loads/{load}": { path: "table" | "load"; query: "reason"; in: undefined; out: LoadInfo };
  /** Get a batch load and its segments */
  "GET /v1/tables/{table}/loads/{load}": { path: "table" | "load"; query: never; in: undefined; out: LoadInfo };
  /** Commit a batch load, making all staged segments visible atomically */
  "POST /v1/tables/{table}/loads/{load}/commit": { path: "table" | "load"; query: "segments" | "timeout"; in: undefined; out: LoadInfo };
  /** Stage a segment that has been uploaded directly to S3 */
  "POST /v1/tables/{table}/loads/{load}/segments/{segment}": { path: "table" | "load" | "segment"; query: "crc"; in: undefined; out: StagedSegment };
  /** Stage a segment: servers load it, but it is not yet visible to queries */
  "PUT /v1/tables/{table}/loads/{load}/segments/{segment}": { path: "table" | "load" | "segment"; query: "crc"; in: undefined; out: StagedSegment };
  /** Get a signed request that uploads a segment directly to S3 */
  "POST /v1/tables/{table}/loads/{load}/segments/{segment}/presign": { path: "table" | "load" | "segment"; query: "crc" | "bytes"; in: undefined; out: PresignedUpload };
  /** Change the stream offsets of a table's partitions. Moving forward skips records. Moving back ingests records again and replaces the existing rows */
  "POST /v1/tables/{table}/offsets": { path: "table"; query: "dryRun"; in: MoveRequest; out: MovePlan };
  /** Run a JSON record through the table's decoder, transforms and filter without storing it */
  "POST /v1/tables/{table}/preview": { path: "table"; query: never; in: RecordToPreview; out: RecordPreview };
  /** Permanently delete the rows that match a predicate, removing them from all files */
  "POST /v1/tables/{table}/purge": { path: "table"; query: never; in: PurgeRequest; out: PurgeResponse };
  /** Preview a rebalance and run its pre-checks */
  "GET /v1/tables/{table}/rebalance": { path: "table"; query: never; in: undefined; out: Preview };
  /** Log the rows that a file load into a temporal table has skipped */
  "POST /v1/tables/{table}/rejectedRows": { path: "table"; query: never; in: RejectedRows; out: Change };
  /** Roll a table back to an earlier definition */
  "POST /v1/tables/{table}/rollback": { path: "table"; query: "version" | "dryRun"; in: undefined; out: VersionDiff };
  /** List the segments of a table with their desired and observed state */
  "GET /v1/tables/{table}/segments": { path: "table"; query: "search" | "status" | "faulty" | "sort" | "offset" | "limit"; in: undefined; out: SegmentList };
  /** List the versions of a table definition, with author and time */
  "GET /v1/tables/{table}/versions": { path: "table"; query: never; in: undefined; out: VersionList };
  /** Get a version of a table definition */
  "GET /v1/tables/{table}/versions/{version}": { path: "table" | "version"; query: never; in: undefined; out: VersionDoc };
  /** Start a background task, or preview it with dryRun */
  "POST /v1/tasks": { path: never; query: never; in: TaskRequest; out: TaskPlan };
  /** Create a short-lived token for a service or an embedded dashboard. The token cannot have more privileges than the caller */
  "POST /v1/tokens": { path: never; query: never; in: TokenRequest; out: CreatedToken };
  /** Remove leftover copies of purged rows from files shared by several tables. These are the block files that hold SQL writes, the controller log, and the log's archive */
  "POST /v1/wipe": { path: never; query: never; in: undefined; out: JobInfo };
  /** List brokers and their addresses by table and by tenant */
  "GET /v2/brokers": { path: never; query: "state"; in: undefined; out: BrokersBy };
  /** List brokers and their addresses by table */
  "GET /v2/brokers/tables": { path: never; query: "state"; in: undefined; out: Record<string, Broker[]> };
  /** List the brokers of a table with their addresses */
  "GET /v2/brokers/tables/{table}": { path: "table"; query: "state"; in: undefined; out: Broker[] };
  /** List brokers and their addresses by tenant */
  "GET /v2/brokers/tenants": { path: never; query: "state"; in: undefined; out: Record<string, Broker[]> };
  /** List the brokers of a tenant with their addresses */
  "GET /v2/brokers/tenants/{tenant}": { path: "tenant"; query: "state"; in: undefined; out: Broker[] };
  /** Upload a Pinot (tar.gz) or Alluvium segment to an OFFLINE table. Send the segment as the request body or as a single form part, or give its location in the DOWNLOAD_URI header */
  "POST /v2/segments": { path: never; query: "tableName" | "tableType" | "allowRefresh" | "enableParallelPushProtection"; in: undefined; out: Change };
  /** Validate statements without running them */
  "POST /validateMultiStageQuery": { path: never; query: never; in: Statements; out: Validation[] };
  /** Get the version */
  "GET /version": { path: never; query: never; in: undefined; out: Record<string, string> };
  /** Get the data that Pinot would store at a ZooKeeper path */
  "GET /zk/get": { path: never; query: "path"; in: undefined; out: ZkRecord };
  /** Get the data of each child of an emulated ZooKeeper path */
  "GET /zk/getChildren": { path: never; query: "path"; in: undefined; out: ZkRecord[] };
  /** List the children of an emulated ZooKeeper path */
  "GET /zk/ls": { path: never; query: "path"; in: undefined; out: string[] };
  /** List the children of an emulated ZooKeeper path with their sizes */
  "GET /zk/lsl": { path: never; query: "path"; in: undefined; out: Record<string, ZkStat> };
  /** Get the data size and child count of an emulated ZooKeeper path */
  "GET /zk/stat": { path: never; query: "path"; in: undefined; out: ZkStat };
}
