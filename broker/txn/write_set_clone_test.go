package txn

import (
	"testing"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestCloneIsCharged(t *testing.T) {
	const changes = 1000
	s, memory := &WriteSet{changes: make([]Change, changes)}, resource.NewAccount(changes*changeBytes*3/2)
	if _, err := s.Clone(memory); err != nil || memory.Used() < changes*int64(unsafe.Sizeof(Change{})) {
		t.Errorf("%d bytes are charged; error: %v", memory.Used(), err)
	}
	if _, err := s.Clone(memory); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("a second copy: got %v, want SQLSTATE 53200", err)
	}
}
