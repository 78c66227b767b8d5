package resource

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func quotas(t *testing.T, values ...string) *Rules {
	t.Helper()
	settings := map[string]string{}
	for i, v := range values {
		settings[fmt.Sprint(QuotaPrefix, i)] = v
	}
	r := ParseRules(settings)
	if len(r.Quotas) != len(values) {
		t.Fatalf("%d of %q were read", len(r.Quotas), values)
	}
	return r
}

func TestParseQuotaErrors(t *testing.T) {
	for value, want := range map[string]string{
		"cpu=1s/1m": "must name", "user=bob": "must set at least one limit", "user=bob; cpu=10s": "10s/1m",
		"user=bob; queries=0/s": "100/s", "user=bob; values=NaN/s": "1e9/1h",
		"user=bob; memory=much": "size", "each=role; cpu=1s/s": `"each" must`, "user=bob; disk=1G": "unknown key", "user": "not a name=value",
	} {
		if _, err := ParseQuota(QuotaPrefix+"q", value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}

func FuzzParseQuota(f *testing.F) {
	f.Add("role=a*; each=user; cpu=1.5s/m; bytes=1GB/2d; memory=1K")
	f.Fuzz(func(t *testing.T, value string) {
		if q, err := ParseQuota(QuotaPrefix+"q", value); err == nil {
			_ = (&QuotaLimiter{Now: time.Now}).Open(&Rules{Quotas: []*Quota{q}}, Principal{}).Admit(TableRef{})
		}
	})
}

func TestQuotaLimiter(t *testing.T) {
	now := time.Unix(0, 0)
	l := &QuotaLimiter{Now: func() time.Time { return now }, Brokers: func() int { return 2 }}
	rules := quotas(t, "role=analyst; each=user; cpu=20s/1m", "tenant=shop; queries=4/s", "table=big*; bytes=2KB/1h")
	ann, bob, root := Principal{"ann", []string{"analyst"}}, Principal{"bob", []string{"analyst"}}, Principal{User: "root"}
	plain, shop, big := TableRef{"t", "x"}, TableRef{"orders", "shop"}, TableRef{"big1", "x"}
	f := func(who Principal, c Cost, want string, places ...TableRef) {
		t.Helper()
		charge := l.Open(rules, who)
		var err error
		for i := 0; i < len(places) && err == nil; i++ {
			if err = charge.Admit(places[i]); err == nil {
				charge.Charge(places[i], c)
			}
		}
		var e *sqlerr.Error
		if want == "" && err != nil ||
			want != "" && (!errors.Is(err, sqlerr.ErrQuota) || !errors.As(err, &e) ||
				!strings.Contains(err.Error()+" "+e.Hint, want)) {
			t.Errorf("%s at %v: %v, want %q", who.User, places, err, want)
		}
	}
	// Two brokers share the 20 s quota, so this query overdraws this broker's 10 s. It succeeds,
	// but ann's next query is rejected.
	f(ann, Cost{CPU: 15}, "", plain)
	f(ann, Cost{}, "cpu=20s/1m Try again in 36s", plain)
	f(bob, Cost{}, "", plain)
	f(root, Cost{CPU: 1000}, "", plain)
	now = now.Add(31 * time.Second)
	f(ann, Cost{}, "", plain)

	f(bob, Cost{}, "", shop, TableRef{"items", "shop"})
	f(root, Cost{}, "", shop)
	f(root, Cost{}, "queries=4/s", shop)
	now = now.Add(time.Hour) // a long idle time refills the token bucket only up to its capacity
	f(root, Cost{}, "", shop)
	f(root, Cost{}, "", shop)
	f(root, Cost{}, "queries=4/s", shop)

	f(root, Cost{ResponseBytes: 2000}, "", big)
	f(bob, Cost{}, "bytes=2KB/1h", plain, TableRef{"big2", "x"})
}

func TestMemoryOfQuotas(t *testing.T) {
	charge := (&QuotaLimiter{Now: time.Now}).Open(quotas(t, "user=ann; memory=4K", "table=big; memory=1K", "user=bob; memory=1"), Principal{User: "ann"})
	before := [2]int64{charge.Memory(0), charge.Memory(2000)}
	if err := charge.Admit(TableRef{Table: "big"}); err != nil || before != [2]int64{4096, 2000} || charge.Memory(0) != 1024 {
		t.Errorf("%v, then %d; %v", before, charge.Memory(0), err)
	}
}

func TestStorageViolations(t *testing.T) {
	ann := Principal{"ann", []string{"analyst"}}
	tables := []Stored{
		{TableRef{"a", "shop"}, ann, 60},
		{TableRef{"b", "shop"}, Principal{}, 50},
		{TableRef{"c", "bank"}, ann, 30},
		{TableRef{"d", "bank"}, Principal{User: "bob"}, 10},
	}
	for quota, want := range map[string]string{
		"tenant=shop; storage=110": "", "tenant=shop; storage=109": "ab", "each=tenant; storage=100": "ab", "each=table; storage=40": "ab",
		"role=analyst; storage=80": "ac", "each=user; storage=20": "ac", "user=*; storage=99": "acd", "table=c; storage=29": "c", "table=a; memory=1": "",
	} {
		got := ""
		for i, why := range quotas(t, quota).StorageViolations(tables) {
			if why != "" {
				got += tables[i].Table
			}
		}
		if got != want {
			t.Errorf("%s: %q are full, want %q", quota, got, want)
		}
	}
}
