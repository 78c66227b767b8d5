package dml

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestCascadeDepthIsLimited(t *testing.T) {
	ex := &stmt.Execution{CascadeDepth: maxCascadeDepth} // a real cascade takes hours to get this deep
	if err := runAction(nil, ex, nil, cascade, nil, nil, nil); sqlerr.Code(err) != sqlerr.StatementTooComplex {
		t.Errorf("got %v, want SQLSTATE 54001", err)
	}
}
