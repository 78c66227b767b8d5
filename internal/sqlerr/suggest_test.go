package sqlerr_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestNearest(t *testing.T) {
	names := []string{"id", "ok", "e", "from", "round", "price", "department", "creationTimestamp"}
	f := func(name, want string) {
		t.Helper()
		if got, ok := sqlerr.Nearest(name, names); ok != (want != "") || ok && got != want {
			t.Errorf("Nearest(%q) = %q, %v; want %q", name, got, ok, want)
		}
	}
	f("ID", "id")
	f("idd", "id")
	f("form", "from")
	f("pirce", "price")
	f("depatmnet", "department")
	f("creation_timestamp", "creationTimestamp")
	for _, far := range []string{"", "x", "at", "now", "foo", "nofunc", "prior", "creationDate"} {
		f(far, "")
	}
}
