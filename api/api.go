// Package api defines the protocol between controllers, brokers, servers and minions: the
// controller's interfaces, their errors and their gRPC client. In a single process, roles call the
// interfaces directly. Package clusterstate interprets the state that the protocol carries.
package api

import (
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
)

//go:generate protoc --go_out=. --go_opt=module=github.com/alluviumdb/alluvium/api --go-grpc_out=. --go-grpc_opt=module=github.com/alluviumdb/alluvium/api pb/build.proto pb/cluster.proto pb/server.proto

// ProtocolVersion is the version of the messages between roles. A receiver
// rejects a request of a newer version than its own.
const ProtocolVersion = 1

// Controller is the interface through which brokers and servers call the controllers. The
// controller implements it directly, and Client over gRPC.
type Controller interface {
	Register(ctx context.Context, r *pb.RegisterRequest) (*pb.RegisterResponse, error)
	Heartbeat(ctx context.Context, r *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error)
	// Watch calls f for every change of the cluster state, starting at the log index in r. It
	// returns when ctx ends, f returns an error or the connection breaks. The caller is responsible
	// for starting a new watch.
	Watch(ctx context.Context, r *pb.WatchRequest, f func(*pb.WatchEvent) error) error
	ProposePartitions(ctx context.Context, r *pb.ProposePartitionsRequest) (*pb.ApplyResponse, error)
	EndSegment(ctx context.Context, r *pb.EndSegmentRequest) (*pb.EndSegmentResponse, error)
	PublishSegment(ctx context.Context, r *pb.PublishSegmentRequest) (*pb.SegmentResponse, error)
	DurableSegment(ctx context.Context, r *pb.DurableSegmentRequest) (*pb.SegmentResponse, error)
	StopPartition(ctx context.Context, r *pb.StopPartitionRequest) (*pb.ApplyResponse, error)
	// ServeSegments reports which segments an instance has started or stopped serving.
	ServeSegments(ctx context.Context, r *pb.ServeSegmentsRequest) (*pb.ApplyResponse, error)
	// Propose applies a state machine command and returns an index at which its effect is visible,
	// or an *Error. After ErrUnavailable the outcome is unknown, and the same command may be
	// retried.
	Propose(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error)
	// ApplyDDL applies DDL atomically.
	ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error)
	// ReadCommits returns the full records of a range of archived commits (see pb.CommitRun).
	ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error)
	// ListDroppedTables returns the tables that UNDROP TABLE can bring back.
	ListDroppedTables(ctx context.Context, r *pb.DroppedTablesRequest) (*pb.DroppedTableList, error)
	// ReadUsage returns the reported resource usage.
	ReadUsage(ctx context.Context, r *pb.UsageRequest) (*pb.UsageRows, error)
	// ReadAudit returns a page of the audit log, which includes every entry that was durable before
	// the call.
	ReadAudit(ctx context.Context, r *pb.AuditRequest) (*pb.AuditPage, error)
	// SelectedStatus returns the last heartbeat of each instance, reduced to the instance's state and the
	// selected segment reports. Its cost does not depend on the number of other segments. With a nil
	// selection, the heartbeats are complete except that they have no segment reports.
	SelectedStatus(ctx context.Context, only *pb.ReportSelection) (*pb.StatusResponse, error)
	// LatestIndex returns a log index that covers everything committed before the call.
	LatestIndex(ctx context.Context) (uint64, error)
}

// Tasks is the interface through which minions lease subtasks. The controller implements it
// directly, and Client over gRPC.
type Tasks interface {
	// LeaseSubtasks assigns subtasks to a worker.
	LeaseSubtasks(ctx context.Context, r *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error)
	// ReportSubtask renews the lease of a subtask or reports its outcome.
	ReportSubtask(ctx context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error)
}

// ForwardedHeader marks a forwarded HTTP request, which must not be forwarded again.
const ForwardedHeader = "Alluvium-Forwarded"

// ReadsOnlyHeader marks a query that must run read-only because its SQL was written by a user other
// than the caller. The value is "1", or the author's auth.Principal as JSON.
const ReadsOnlyHeader = "Alluvium-Reads-Only"

// UnchunkedHeader marks a query that a controller forwards for an HTTP/1.0 client, which cannot tell
// an aborted response from a complete one.
const UnchunkedHeader = "Alluvium-Unchunked"

// SQLStateHeader holds the SQLSTATE in a broker's response to a query that failed. Unlike a request
// that the broker turned away, such a query may have committed changes.
const SQLStateHeader = "Alluvium-Sqlstate"
