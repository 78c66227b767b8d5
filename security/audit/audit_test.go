package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/auth"
)

func policy(pairs ...string) *Policy {
	return PolicyOf(func(name string) string {
		if i := slices.Index(pairs, name); i >= 0 {
			return pairs[i+1]
		}
		return ""
	})
}

func TestPolicy(t *testing.T) {
	if policy() != nil || policy(SettingEvents, "none") != nil || policy().Records(AuditLog, "a") {
		t.Error("an event that the policy does not select is recorded")
	}
	p := policy(SettingEvents, "changes, query", SettingExcept, "grafana,dash_*", SettingMode, "buffered")
	if !p.Records(DDL, "grafana") || p.Records(Query, "dash_1") || !p.Records(Query, "ann") ||
		p.Records(Write, "ann") || p.IsSynchronous(Query) || !p.IsSynchronous(Privileges) {
		t.Errorf("%+v", p)
	}
	for name, value := range map[string]string{
		SettingEvents:    "queries",
		SettingMode:      "fast",
		SettingText:      "",
		SettingExcept:    "[",
		SettingRetention: "5m",
		SettingMaxBytes:  "1TB",
	} {
		if Check(name, value) == nil {
			t.Errorf("%s = %q was taken", name, value)
		}
	}
}

func chained(t testing.TB, at Link, users ...string) (lines [][]byte) {
	var entries []byte
	for _, u := range users {
		entries = fmt.Appendf(entries, "{\"user\":%q}\n", u)
	}
	if _, err := Chain(at, entries, func(_ uint64, line []byte) { lines = append(lines, bytes.Clone(line)) }); err != nil {
		t.Fatal(err)
	}
	return lines
}

func TestVerifier(t *testing.T) {
	l, other := chained(t, Link{0, Origin}, "a", "b", "c"), chained(t, Link{0, Origin}, "a", "x", "c")
	f := func(want string, lines ...[]byte) {
		t.Helper()
		var v Verifier
		var err error
		for i := 0; i < len(lines) && err == nil; i++ {
			_, err = v.Add(lines[i])
		}
		if want == "" && err != nil || want != "" && (!errors.Is(err, ErrBroken) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	f("", l[0], l[1], l[0], l[1], append([]byte("<110>1 - c alluvium - audit - "), l[2]...))
	f("", l[1], l[2])
	f("entries 2 to 2 are missing", l[0], l[2])
	f("entry 2 was modified", l[0], bytes.Replace(l[1], []byte(`"b"`), []byte(`"x"`), 1))
	f("entry 3 does not contain the hash of", l[0], other[1], l[2])
	f("followed by an unexpected entry", l[0], l[1], other[1])
	f("could not parse a line", l[0], l[1][:40])
}

func FuzzLines(f *testing.F) {
	f.Add([]byte("{\"user\":\"a\"}\n"))
	f.Add(chained(f, Link{0, Origin}, "a")[0])
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, data := range [][]byte{text, Pack(text)} {
			if _, err := Lines(&pb.AuditBlock{First: 1, Last: 1, Prev: Origin, Hash: Origin, Data: data}); !errors.Is(err, ErrBroken) {
				t.Errorf("%q leads to a hash of zeros: %v", text, err)
			}
		}
		_, _ = parseLine(text)
	})
}

// controllers is a fake state machine that can fail before or after applying a command.
type controllers struct {
	mu       sync.Mutex
	away     bool
	deaf     int // number of responses to drop
	number   uint64
	commands int
	text     []byte
}

func (c *controllers) propose(_ context.Context, cmd *pb.Command) (_ *pb.ApplyResponse, err error) {
	time.Sleep(time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.away {
		return nil, errors.New("away")
	}
	if r := cmd.GetRecordAudit(); r.Number > c.number {
		c.number, c.commands = r.Number, c.commands+1
		c.text, err = Unpack(c.text, r.Data)
	}
	if c.deaf--; c.deaf >= 0 {
		err = errors.New("no answer")
	}
	return nil, err
}

func (c *controllers) set(away bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.away = away
}

func (c *controllers) count(part string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Count(c.text, []byte(part))
}

func recording(t *testing.T, test func(t *testing.T, r *Recorder, c *controllers)) {
	Unpack(nil, Pack([]byte("x"))) // create the zstd channels outside the synctest bubble
	synctest.Test(t, func(t *testing.T) {
		c, p := &controllers{}, policy(SettingEvents, "all")
		r := NewRecorder(Config{Instance: "b", Policy: func() *Policy { return p }, Propose: c.propose, Logger: slog.New(slog.DiscardHandler)})
		r.Start()
		defer r.Close()
		test(t, r, c)
	})
}

func TestRecorderKeepsEachEntryOnce(t *testing.T) {
	recording(t, func(t *testing.T, r *Recorder, c *controllers) {
		c.deaf = 3
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				user := fmt.Sprintf("u%d.", i)
				if err := r.Require(Entry{User: user}); err != nil || c.count(user) != 1 {
					t.Errorf("%s is there %d times: %v", user, c.count(user), err)
				}
			})
		}
		wg.Wait()
		if c.commands > 2 {
			t.Errorf("%d commands for entries that came together", c.commands)
		}
		r.Add(Entry{User: "lingers"})
		time.Sleep(2 * Linger)
		r.Add(Entry{User: "last"})
		if n := c.count("lingers"); n != 1 {
			t.Errorf("an asynchronous entry was recorded %d times", n)
		}
		if r.Close(); c.count("last") != 1 {
			t.Error("the last entry is lost")
		}
	})
}

func TestRecorderWithoutControllers(t *testing.T) {
	recording(t, func(t *testing.T, r *Recorder, c *controllers) {
		c.set(true)
		if err := r.AddSync(Entry{User: "done"}); !errors.Is(err, ErrNotDurable) {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		begun := time.Now()
		if err := r.Attempt(auth.Attempt{User: "refused"}, true); !errors.Is(err, ErrNotDurable) || time.Since(begun) > 0 {
			t.Fatalf("%v after %s", err, time.Since(begun))
		}
		if err := r.Attempt(auth.Attempt{User: "rescuer", Method: auth.ByEmergency}, true); err != nil {
			t.Fatal(err)
		}
		const many = maxQueued/MaxText + 100
		long := strings.Repeat("x", MaxText)
		for range many {
			r.Add(Entry{User: "long", Statement: long})
		}
		c.set(false)
		time.Sleep(time.Minute)
		kept := c.count(`"long"`)
		if c.count(`"done"`) != 1 || c.count("rescuer") != 1 || c.count(`"refused"`) != 0 || kept == many ||
			c.count(fmt.Sprintf(`"count":%d}`, many-kept)) != 1 || r.Err() != nil {
			t.Errorf("%d of %d entries were recorded, and the audit log ends with %s", kept, many, c.text[len(c.text)-300:])
		}
	})
}

func TestFloodOfLogins(t *testing.T) {
	recording(t, func(t *testing.T, r *Recorder, c *controllers) {
		const tries = 20_000
		for i := range tries {
			client := auth.Client{Protocol: "http", Addr: fmt.Sprintf("10.0.%d.1:%d", i%200, i)}
			r.Attempt(auth.Attempt{Client: client, User: fmt.Sprint(i, strings.Repeat("x", 1000)), Err: auth.ErrBadLogin}, false)
			r.Attempt(auth.Attempt{Client: auth.Client{Protocol: "http", Addr: fmt.Sprint("10.1.1.1:", i)}, User: "ann"}, false)
		}
		time.Sleep(window + time.Second)
		synctest.Wait() // orders the writes of c.text before the reads below
		var v Verifier
		refused := int64(0)
		for _, line := range linesOf(t, c.text) {
			l, err := v.Add(line)
			if err != nil {
				t.Fatal(err)
			}
			if l.Outcome == Denied {
				refused += max(l.Count, 1)
			}
		}
		if refused != tries || v.Last.Seq != perWindow+maxSummaries+2 || c.count(`"ann"`) != 1 || len(c.text) > 40<<10 {
			t.Errorf("%d entries of %d bytes record %d rejections", v.Last.Seq, len(c.text), refused)
		}
	})
}

func linesOf(t *testing.T, entries []byte) (lines [][]byte) {
	if _, err := Chain(Link{0, Origin}, entries, func(_ uint64, line []byte) { lines = append(lines, bytes.Clone(line)) }); err != nil {
		t.Fatal(err)
	}
	return lines
}

// The entry that reports dropped entries needs room in the queue too.
func TestDroppedEntriesAreCountedAlthoughTheQueueStaysFull(t *testing.T) {
	recording(t, func(t *testing.T, r *Recorder, c *controllers) {
		c.set(true)
		r.Add(Entry{}) // the first batch frees less room than the report needs
		time.Sleep(time.Second)
		const large, small = maxQueued / MaxText, 1000
		long := strings.Repeat("x", MaxText)
		for range large {
			r.Add(Entry{User: "ann", Statement: long})
		}
		for range small {
			r.Add(Entry{User: "ann"})
		}
		c.set(false)
		time.Sleep(time.Minute)
		if dropped := large + small - c.count(`"ann"`); c.count(fmt.Sprintf(`"count":%d}`, dropped)) != 1 {
			t.Errorf("%d entries were dropped, but the audit log ends with %s", dropped, c.text[len(c.text)-300:])
		}
	})
}
