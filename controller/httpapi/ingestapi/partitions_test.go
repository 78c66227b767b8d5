package ingestapi

import (
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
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
