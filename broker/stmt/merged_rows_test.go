package stmt

import (
	"context"
	"testing"
)

func TestArrayWritesForgetIdleTables(t *testing.T) {
	var writes arrayWrites
	ctx, cancel := context.WithCancel(t.Context())
	leave, _ := writes.admit(ctx, 1, 1)
	cancel()
	if _, err := writes.admit(ctx, 1, 1); err == nil || len(writes.byTable) != 1 {
		t.Errorf("a canceled commit: got %v and %d semaphores", err, len(writes.byTable))
	}
	if leave(); len(writes.byTable) > 0 {
		t.Error("the semaphore outlasts the table's commits")
	}
}
