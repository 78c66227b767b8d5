package state

import "github.com/alluviumdb/alluvium/api/pb"

// These functions wrap entities as changes for watchers and snapshots.

func userEntity(v *pb.User) *pb.Change { return &pb.Change{Entity: &pb.Change_User{User: v}} }

func instanceEntity(v *pb.Instance) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Instance{Instance: v}}
}

func tableEntity(v *pb.Table) *pb.Change { return &pb.Change{Entity: &pb.Change_Table{Table: v}} }

func partitionEntity(v *pb.Partition) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Partition{Partition: v}}
}

func blockEntity(v *pb.WriteBlock) *pb.Change {
	return &pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: v}}
}

func gapEntity(v *pb.Gap) *pb.Change { return &pb.Change{Entity: &pb.Change_Gap{Gap: v}} }

func segmentEntity(v *pb.Segment) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Segment{Segment: v}}
}
