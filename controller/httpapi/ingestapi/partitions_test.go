package ingestapi

import (
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
)

func TestIdlePartitionState(t *testing.T) {
	for name, p := range map[string]*pb.Partition{"WAITING": {}, "UNASSIGNED": {Opened: true}, "DONE": {Opened: true, Done: true}} {
		if info := idlePartition(state.New(), p, nil); info.State != name || info.LagRecords != -1 {
			t.Errorf("got %+v, want %s with an unknown lag", info, name)
		}
	}
}

func TestPartitionNumbers(t *testing.T) {
	ids, err := partitionNumbers("0, 3")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(ids), "[0 3]"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	_, err = partitionNumbers("-1")
	if !errors.Is(err, api.ErrInvalid) {
		t.Errorf("got %v, want %v", err, api.ErrInvalid)
	}
}

func TestFeederPartitions(t *testing.T) {
	committed := []*pb.StreamPosition{{Partition: 2, OffsetText: "20"}, {Partition: 1, OffsetText: "10"}, {OffsetText: "5", Done: true}}
	consumers := map[uint32][]members.Consumer{1: {{Report: &pb.ConsumerReport{State: "CONSUMING", OffsetText: "11"}}}}
	var got string
	for _, p := range feederPartitions(committed, consumers) {
		got += fmt.Sprintf("%d %s %s;", p.Partition, p.State, p.Offset)
	}
	if want := "0 DONE 5;1 CONSUMING 11;2 UNASSIGNED 20;"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
