package stmt_test

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestCancellationDoesNotHideUnknownOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	ex := &stmt.Execution{Ctx: ctx}
	if err := ex.ClientError(sqlerr.New(sqlerr.TransactionUnknown, "no response")); sqlerr.Code(err) != sqlerr.TransactionUnknown {
		t.Errorf("got %v, want SQLSTATE 08007", err)
	}
}
