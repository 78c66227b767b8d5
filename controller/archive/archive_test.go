package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// history is an in-memory command log together with the state that results from applying it.
type history struct {
	st    *state.State
	log   map[uint64][]byte
	floor uint64 // commands up to this index are compacted
}

// Commands implements Log.
func (h *history) Commands(after, to uint64, f func(uint64, []byte) error) error {
	if after < h.floor {
		return ErrCompacted
	}
	for i := after + 1; i <= to; i++ {
		if raw := h.log[i]; raw != nil {
			if err := f(i, raw); err != nil {
				return err
			}
		}
	}
	return nil
}

// Term implements Log.
func (h *history) Term(index uint64) uint64 { return 1 + index/10 }

// time returns a fake timestamp for the current state, derived from its log index.
func (h *history) time() time.Time { return time.Unix(int64(h.st.Index), 0) }

func (h *history) apply(t *testing.T, cmd *pb.Command) {
	t.Helper()
	index := h.st.Index + 1
	raw, err := proto.Marshal(cmd)
	if err != nil {
		t.Fatal(err)
	}
	h.log[index] = raw
	h.st, _ = h.st.Apply(index, cmd)
}

const (
	password = "s3cret of the stream"
	verifier = "SCRAM-SHA-256$4096:c2FsdA==$a2V5:a2V5"
)

func (h *history) random(t *testing.T, rng *rand.Rand) {
	name := fmt.Sprintf("t%d", rng.IntN(20))
	doc := fmt.Appendf(nil, `{"schemaName":%q}`, name)
	switch rng.IntN(5) {
	case 4:
		h.apply(t, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name, Admin: true, ScramVerifier: verifier}}}})
	case 0:
		h.apply(t, &pb.Command{Key: fmt.Sprint("create ", name, h.st.Index), Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
			Table:   &pb.Table{Name: name, Type: "REALTIME", SchemaJson: doc, ConfigJson: []byte(`{}`), Secrets: map[string]string{"password": password}},
			Columns: []string{"a"}, Schema: &pb.Schema{Name: name, Json: doc}}}})
	case 1:
		h.apply(t, &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}})
	default:
		h.apply(t, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: name, Value: fmt.Sprint(rng.Uint32())}}})
	}
}

// text serializes the archived part of a state.
func text(t *testing.T, st *state.State) string {
	t.Helper()
	var b bytes.Buffer
	if _, err := st.WithSecrets(func(s string) string { return s }).WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestArchiveRestoresState archives a random history through two writers with injected failures,
// and restores it after every step.
func TestArchiveRestoresState(t *testing.T) {
	ctx := t.Context()
	for seed := range testutil.Scale[uint64](2, 5) {
		rng := rand.New(rand.NewPCG(seed, 0))
		inner, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		down := errors.New("the store is away")
		store := objstore.WithHooks(inner, objstore.Hooks{Before: func(context.Context, objstore.Op, string) error {
			if rng.IntN(8) == 0 {
				return down
			}
			return nil
		}})
		h := &history{st: state.New(), log: map[uint64][]byte{}}
		h.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c1"}}})
		writers := []*Writer{NewWriter(store, "c1", "k", vfs.OS, t.TempDir()), NewWriter(store, "c1", "k", vfs.OS, t.TempDir())}
		for range 60 {
			for range rng.IntN(5) {
				h.random(t, rng)
			}
			w := rng.IntN(2)
			switch rng.IntN(10) {
			case 0:
				writers[w] = NewWriter(store, "c1", "k", vfs.OS, t.TempDir())
			case 1:
				h.floor = h.st.Index
			case 2:
				writers[w].count = maxJournals
			}
			if err := writers[w].Write(ctx, h.st, h.time(), h); err != nil {
				if !errors.Is(err, down) {
					t.Fatal(err)
				}
				continue
			}
			got, err := Read(ctx, inner, "", "k")
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if text(t, got) != text(t, h.st) {
				t.Fatalf("seed %d: the restored state differs from the state at index %d", seed, h.st.Index)
			}
			if at, err := TimeOf(ctx, inner, got); err != nil || !at.Equal(h.time()) {
				t.Fatalf("seed %d: recovery point %v, %v; want %v", seed, at, err, h.time())
			}
			if term, err := TermOf(ctx, inner, got); err != nil || term != h.Term(got.Index) {
				t.Fatalf("seed %d: term %d, %v; want %d", seed, term, err, h.Term(got.Index))
			}
		}
		checkSealed(t, inner)
		older := &history{st: state.New(), log: map[uint64][]byte{}}
		older.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c1"}}})
		if err := NewWriter(inner, "c1", "k", vfs.OS, t.TempDir()).Write(ctx, older.st, older.time(), older); !errors.Is(err, ErrArchiveAhead) {
			t.Errorf("an older state: %v", err)
		}
	}
}

// checkSealed verifies that a wrong cluster secret reveals no secrets.
func checkSealed(t *testing.T, store objstore.Store) {
	t.Helper()
	st, err := Read(t.Context(), store, "c1", "another")
	if err != nil {
		t.Fatal(err)
	}
	for tab := range st.Tables() {
		for _, v := range tab.Secrets {
			if !Sealed(v) || strings.Contains(v, password) {
				t.Errorf("the secret can be read without the cluster secret: %q", v)
			}
		}
	}
	for u := range st.Users() {
		if !Sealed(u.ScramVerifier) {
			t.Errorf("the password verifier of %s is readable without the cluster secret: %q", u.Name, u.ScramVerifier)
		}
	}
}

// TestWipe checks that Wipe leaves a single snapshot, and that archiving continues from it.
func TestWipe(t *testing.T) {
	ctx, rng := t.Context(), rand.New(rand.NewPCG(1, 0))
	store, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	h := &history{st: state.New(), log: map[uint64][]byte{}}
	h.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c1"}}})
	w := NewWriter(store, "c1", "k", vfs.OS, t.TempDir())
	for round := range 3 {
		for range 4 {
			h.random(t, rng)
			if err := w.Write(ctx, h.st, h.time(), h); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := Read(ctx, store, "", "k"); err != nil || text(t, got) != text(t, h.st) {
			t.Fatalf("the restored state differs (error: %v)", err)
		}
		// Cover both cases: in round 1, Wipe gets a cluster state with changes that are not
		// archived yet. In the other rounds, the archive is up to date.
		if round == 1 {
			h.random(t, rng)
		}
		if err := w.Wipe(ctx, h.st, h.time(), h); err != nil {
			t.Fatal(err)
		}
		if left, err := list(ctx, store, "c1"); err != nil || len(left) != 1 || left[0].key != snapshotKey("c1", h.st.Index, h.Term(h.st.Index), h.time()) {
			t.Fatalf("left are %v: %v", left, err)
		}
	}
}

func TestParseKeyWithoutTime(t *testing.T) {
	o, ok := parseKey(objstore.Info{Key: "state/c1/000000000000001f-0000000000000010.journal"})
	if !ok || o.to != 31 || o.after != 16 || o.term != 0 || !o.time.IsZero() {
		t.Errorf("key without a term and a time: got %+v, %t", o, ok)
	}
}

// After a restart, the first write makes the whole archive readable with the current cluster secret.
// It replaces the snapshot only if the secret may have changed.
func TestWriterWithNewSecret(t *testing.T) {
	for name, tc := range map[string]struct {
		userInSnapshot bool
		secret         string
		wantObjects    int // number of objects that a restore reads
	}{
		"same secret":             {true, "old", 3},
		"credentials in snapshot": {true, "new", 1},
		"credentials in journal":  {false, "new", 1},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			store, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			h := &history{st: state.New(), log: map[uint64][]byte{}}
			h.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c1"}}})
			addUser := func(name string) {
				h.apply(t, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name, Admin: true, ScramVerifier: verifier}}}})
			}
			write := func(w *Writer) {
				if err := w.Write(ctx, h.st, h.time(), h); err != nil {
					t.Fatal(err)
				}
			}
			if tc.userInSnapshot {
				addUser("a")
			}
			old := NewWriter(store, "c1", "old", vfs.OS, t.TempDir())
			write(old)
			addUser("b")
			write(old)
			addUser("c")
			write(NewWriter(store, "c1", tc.secret, vfs.OS, t.TempDir()))

			if got, err := Read(ctx, store, "", tc.secret); err != nil || text(t, got) != text(t, h.st) {
				t.Errorf("the restored state differs (error: %v)", err)
			}
			objects, err := list(ctx, store, "c1")
			if links, _ := chain(objects); err != nil || len(links) != tc.wantObjects {
				t.Errorf("a restore reads %d objects, want %d (error: %v)", len(links), tc.wantObjects, err)
			}
		})
	}
}
