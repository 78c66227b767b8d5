// Package entity wraps the entities of the cluster state as changes, for watchers and snapshots.
package entity

import "github.com/alluviumdb/alluvium/api/pb"

// User wraps a user.
func User(v *pb.User) *pb.Change {
	return &pb.Change{Entity: &pb.Change_User{User: v}}
}

// Instance wraps an instance.
func Instance(v *pb.Instance) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Instance{Instance: v}}
}

// Table wraps a table.
func Table(v *pb.Table) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: v}}
}

// Partition wraps a partition.
func Partition(v *pb.Partition) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Partition{Partition: v}}
}

// Block wraps a block.
func Block(v *pb.WriteBlock) *pb.Change {
	return &pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: v}}
}

// Gap wraps a gap.
func Gap(v *pb.Gap) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Gap{Gap: v}}
}

// Segment wraps a segment.
func Segment(v *pb.Segment) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Segment{Segment: v}}
}

// History wraps a table's oldest readable point.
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
