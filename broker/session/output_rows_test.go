package session_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestResultTextIsCharged(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SET memory_limit = '16MB'")
	matrix := "'{{1" + strings.Repeat(",1e-16000", 2000) + "}}'::numeric[][]"
	for _, sql := range []string{
		"SELECT array_agg(1e-16000) FROM generate_series(1, 2000)",
		"SELECT " + matrix,
		"SELECT length(" + matrix + "::text)",
		"SELECT array_agg(ROW(1e-16000)) FROM generate_series(1, 2000)",
		"SELECT length(array_agg(ROW(1e-16000))::text) FROM generate_series(1, 2000)",
		"SELECT x" + strings.Repeat(", x", 300) + " FROM (SELECT string_agg(repeat('x', 1000), '') x FROM generate_series(1, 100)) t",
	} {
		if _, err := ask(s, sql); err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%.80s: got %v, want SQLSTATE 53200", sql, err)
		}
	}
}

func TestResultBatchesAreSplitByTextSize(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	mustAsk(t, s, "SET memory_limit = '16MB'")
	stmts, err := s.Parse("SELECT g, 1e-16000 FROM generate_series(1, 3000) g")
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Prepare(t.Context(), &stmts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Execute(t.Context(), p, nil, session.ExecuteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	rows := 0
	b, err := r.Next()
	for ; b != nil; b, err = r.Next() {
		if first := int(b.Cols[0].Value(0).I); b.N*16000 > 4<<20 || first != rows+1 {
			t.Fatalf("after %d rows: got a batch of %d rows that begins with %d", rows, b.N, first)
		}
		rows += b.N
	}
	if err != nil || rows != 3000 {
		t.Errorf("got %d rows, want 3000; error: %v", rows, err)
	}
}
