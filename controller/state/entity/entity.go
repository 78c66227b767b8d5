// Package entity wraps the entities of the cluster state as changes, for watchers and snapshots.
package entity

import "github.com/alluviumdb/alluvium/api/pb"

// User wraps a user in a Change.
func User(v *pb.User) *pb.Change {
	return &pb.Change{Entity: &pb.Change_User{User: v}}
}

// Instance wraps a cluster node in a Change.
func Instance(v *pb.Instance) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Instance{Instance: v}}
}

// Table wraps a table in a Change.
func Table(v *pb.Table) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: v}}
}

// Partition wraps a partition in a Change.
func Partition(v *pb.Partition) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Partition{Partition: v}}
}

// Block wraps a block of rows written by SQL in a Change.
func Block(v *pb.WriteBlock) *pb.Change {
	return &pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: v}}
}

// Gap wraps a range of stream offsets that is missing from a table in a Change.
func Gap(v *pb.Gap) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Gap{Gap: v}}
}

// Segment wraps a segment in a Change.
func Segment(v *pb.Segment) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Segment{Segment: v}}
}

// History wraps the record of how far back a table can be read in a Change.
func History(v *pb.TableHistory) *pb.Change {
	return &pb.Change{Entity: &pb.Change_History{History: v}}
}

// Each yields f(v) for each v in seq. It returns false if yield does.
func Each[V any](seq func(func(V) bool), yield func(*pb.Change) bool, f func(V) *pb.Change) bool {
	for v := range seq {
		if !yield(f(v)) {
			return false
		}
	}
	return true
}
