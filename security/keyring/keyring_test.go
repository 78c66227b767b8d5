package keyring

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring/keyfake"
)

// clock is a fake clock that tests advance.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time      { return time.Unix(1e9, c.ahead.Load()) }
func (c *clock) add(d time.Duration) { c.ahead.Add(int64(d)) }

func ringOf(t *testing.T, cfg Config) (*Ring, *clock) {
	t.Helper()
	c := &clock{}
	cfg.Now = c.now
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r, c
}

func faked(fake *keyfake.Server, key string) Config {
	return Config{ClusterKey: key, KMSEndpoint: fake.URL, Vault: Vault{Addr: fake.URL, Token: keyfake.Token}}
}

func current(t *testing.T, r *Ring) *DataKey {
	t.Helper()
	d, err := r.Current(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func stateOf(err error) State {
	if e := new(Error); errors.As(err, &e) && errors.Is(err, vfs.ErrLocked) {
		return e.State
	} else if err != nil {
		return State(err.Error())
	}
	return Usable
}

// roundTrip creates a data key in one Ring and unwraps it in another.
func roundTrip(t *testing.T, cfg Config) *DataKey {
	t.Helper()
	a, _ := ringOf(t, cfg)
	b, _ := ringOf(t, cfg)
	d := current(t, a)
	if secret, err := b.Open(t.Context(), d.Key, d.Wrapped); err != nil || !bytes.Equal(secret, d.Secret) || bytes.Contains(d.Wrapped, d.Secret) {
		t.Fatalf("%s: another process opens %x as %x, not %x: %v", d.Key, d.Wrapped, secret, d.Secret, err)
	}
	return d
}

func TestStates(t *testing.T) {
	fake := keyfake.Start(t, "k")
	for _, key := range []string{"aws-kms:k", "vault:transit/k"} {
		d := roundTrip(t, faked(fake, key))
		r, clock := ringOf(t, faked(fake, key))
		f := func(set keyfake.State, checked, used State) {
			t.Helper()
			fake.Set("k", set)
			clock.add(errorTTL)
			s := r.Check(t.Context(), key)
			_, writing := r.Current(t.Context(), "")
			_, reading := r.Open(t.Context(), key, d.Wrapped)
			if s.State != checked || stateOf(writing) != used || stateOf(reading) != used {
				t.Errorf("%s in state %d: %+v; writing %v; reading %v", key, set, s, writing, reading)
			}
		}
		f(keyfake.Enabled, Usable, Usable)
		f(keyfake.Away, Unreachable, Usable) // cached keys still work
		f(keyfake.Disabled, Disabled, Disabled)
		f(keyfake.Away, Disabled, Disabled) // an outage does not clear a rejection
		f(keyfake.Enabled, Usable, Usable)
		f(keyfake.Denied, Denied, Denied)
		f(keyfake.PendingDeletion, Deleted, Deleted)
		f(keyfake.Deleted, Deleted, Deleted)
		f(keyfake.Enabled, Usable, Usable)
		_, err := r.Open(t.Context(), key, []byte("vault:v1:made up"))
		if stateOf(err) != Replaced || current(t, r) == nil {
			t.Errorf("%s: unwrapping a foreign data key: %v", key, err)
		}
	}
}

func TestFile(t *testing.T) {
	dir := t.TempDir()
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "k"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := Config{ClusterKey: "file:k", Dir: dir}
	r, _ := ringOf(t, cfg)
	f := func(want State) {
		t.Helper()
		if s := r.Check(t.Context(), "file:k"); s.State != want || errors.Is(s.Err, fs.ErrNotExist) {
			t.Errorf("%+v, want %s", s, want)
		}
	}
	f(Deleted)
	write("secret")
	f(Disabled)
	write(strings.Repeat("ab", 32) + "\n")
	f(Usable)
	roundTrip(t, cfg)
	write(strings.Repeat("cd", 32))
	f(Replaced)
	write(strings.Repeat("ab", 32))
	f(Usable)
}

func TestNames(t *testing.T) {
	r, _ := ringOf(t, Config{ClusterKey: "file:k"})
	for name, ok := range map[string]bool{
		"file:a.key": true, "vault:team/transit/a-b": true, "aws-kms:alias/a": true, "aws-kms:arn:aws:kms:eu-west-1:111122223333:key/1-2": true,
		"": false, "k": false, "file:": false, "gcp:k": false, "file:../k": false, "file:/etc/k": false, "file:..": false, "vault:k": false,
		"vault:transit/../sys/seal": false, "vault:transit/k?x=1": false, "vault:/k": false, "aws-kms:a b": false,
		"file:" + strings.Repeat("k", MaxName): false,
	} {
		if err := r.CheckName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestCalls(t *testing.T) {
	fake := keyfake.Start(t, "k")
	r, clock := ringOf(t, faked(fake, "aws-kms:k"))
	calls := func(what string, want int, do func()) {
		t.Helper()
		before := fake.Calls()
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(do)
		}
		if wg.Wait(); fake.Calls()-before != want {
			t.Errorf("%s: %d calls, want %d", what, fake.Calls()-before, want)
		}
	}
	write := func() { r.Current(t.Context(), "") }
	calls("the first files", 2, write)
	calls("further ones", 0, write)
	first := current(t, r)
	clock.add(dataKeyLife)
	r.checkAll(t.Context())
	if secret, err := r.Open(t.Context(), first.Key, first.Wrapped); bytes.Equal(current(t, r).Secret, first.Secret) || !bytes.Equal(secret, first.Secret) {
		t.Errorf("a day later there is the same data key, or not the old one: %v", err)
	}
	fake.Set("k", keyfake.Disabled)
	clock.add(DefaultCheckEvery)
	r.checkAll(t.Context())
	calls("right after a no", 0, write)
	clock.add(errorTTL)
	calls("a while after it", 1, write)

	// An idle master key is no longer checked for revocation, so its cached data keys are evicted.
	fake.Set("old", keyfake.Enabled)
	old, err := r.Current(t.Context(), "aws-kms:old")
	if err != nil {
		t.Fatal(err)
	}
	clock.add(idleLife)
	fake.Set("old", keyfake.Deleted)
	r.checkAll(t.Context())
	if all := r.Statuses(); len(all) != 1 {
		t.Errorf("in use: %+v", all)
	}
	if _, err := r.Open(t.Context(), old.Key, old.Wrapped); stateOf(err) != Deleted {
		t.Errorf("its data key: %v", err)
	}
}

func TestCallerCancellation(t *testing.T) {
	r, _ := ringOf(t, faked(keyfake.Start(t, "k"), "aws-kms:k"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 {
		if _, err := r.Current(ctx, ""); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	current(t, r) // the canceled calls did not cache a failure
}

func TestVaultToken(t *testing.T) {
	cfg := faked(keyfake.Start(t, "k"), "vault:transit/k")
	cfg.Vault.TokenFile = filepath.Join(t.TempDir(), "token")
	r, _ := ringOf(t, cfg)
	for _, step := range []struct {
		token string
		want  State
	}{{"", Unreachable}, {"expired", Denied}, {keyfake.Token + "\n", Usable}} {
		if step.token != "" {
			if err := os.WriteFile(cfg.Vault.TokenFile, []byte(step.token), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if s := r.Check(t.Context(), cfg.ClusterKey); s.State != step.want {
			t.Errorf("with the token %q: %+v", step.token, s)
		}
	}
}
