package sqlerr_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestPanic(t *testing.T) {
	var list []int
	err := func() (err error) {
		defer func() { err = sqlerr.Panic(recover()) }()
		return errors.New(strings.Repeat("x", list[3]))
	}()
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Code != sqlerr.InternalError {
		t.Fatalf("%v", err)
	}
	if shown := e.Message + e.Detail + e.Hint; strings.Contains(shown, "runtime") || strings.Contains(shown, ".go") ||
		!strings.HasPrefix(shown, "internal error ") {
		t.Errorf("the client sees %s", shown)
	}
	if cause := sqlerr.Cause(err); !strings.Contains(cause, "index out of range") || !strings.Contains(cause, "panic_test.go") {
		t.Errorf("the log has %s", cause)
	}
	if sqlerr.Cause(errors.New("x")) != "" {
		t.Error("an error that was no panic has a cause")
	}
}
