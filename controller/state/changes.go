package state

import "github.com/alluviumdb/alluvium/api/pb"

// userChange wraps a user in a Change.
func userChange(v *pb.User) *pb.Change {
	return &pb.Change{Entity: &pb.Change_User{User: v}}
}

// instanceChange wraps a cluster node in a Change.
func instanceChange(v *pb.Instance) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Instance{Instance: v}}
}

// tableChange wraps a table in a Change.
func tableChange(v *pb.Table) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: v}}
}

// partitionChange wraps a partition in a Change.
func partitionChange(v *pb.Partition) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Partition{Partition: v}}
}

// blockChange wraps a block of rows written by SQL in a Change.
func blockChange(v *pb.WriteBlock) *pb.Change {
	return &pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: v}}
}

// gapChange wraps a range of stream offsets that is missing from a table in a Change.
func gapChange(v *pb.Gap) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Gap{Gap: v}}
}

// segmentChange wraps a segment in a Change.
func segmentChange(v *pb.Segment) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Segment{Segment: v}}
}

// historyChange wraps the record of how far back a table can be read in a Change.
func historyChange(v *pb.TableHistory) *pb.Change {
	return &pb.Change{Entity: &pb.Change_History{History: v}}
}

// yieldChanges yields f(v) for each v in seq. It returns false if yield does.
func yieldChanges[V any](seq func(func(V) bool), yield func(*pb.Change) bool, f func(V) *pb.Change) bool {
	for v := range seq {
		if !yield(f(v)) {
			return false
		}
	}
	return true
}
