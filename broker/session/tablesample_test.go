package session_test

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

func TestTableSample(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	play(t, s, `
		select count(*) from numbers tablesample bernoulli (100)             => 10000
		select count(*) from numbers tablesample system (0)                  => 0
		select count(*) from numbers tablesample bernoulli (101)             => 2202H
		select count(*) from numbers tablesample bernoulli (null)            => 2202H
		select count(*) from numbers tablesample bernoulli (5) repeatable (null) => 2202G
		select count(*) from numbers tablesample words (5)                   => 42704
		select count(*) from (select 1) x tablesample system (5)             => 42601
		with x as (select 1) select count(*) from x tablesample system (5)   => 42809
	`)
	count := func(text string) int {
		t.Helper()
		n, err := strconv.Atoi(mustAsk(t, s, text))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	// Sampling 20% of 10,000 rows has a standard deviation of 40 rows with BERNOULLI. With SYSTEM,
	// which samples blocks of 128 rows, it is about eleven times as large.
	const bernoulli, system = "select count(*) from numbers tablesample bernoulli (20)", "select count(*) from numbers tablesample system (20)"
	for range 3 {
		if n := count(bernoulli); n < 1700 || n > 2300 {
			t.Errorf("%d rows of 2,000", n)
		}
		if n := count(system); n == 0 || n > 6000 {
			t.Errorf("%d rows of 2,000 in whole blocks", n)
		}
	}
	sum := func(seed string) int {
		return count("select sum(n) from numbers tablesample bernoulli (20) repeatable (" + seed + ") where n % 2 = 0")
	}
	if first := sum("1"); first != sum("1") || first == sum("2") {
		t.Error("the REPEATABLE seed does not determine the sample")
	}
}
