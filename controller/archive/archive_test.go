package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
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

// Position implements Log.
func (h *history) Position(index uint64) Position {
	cmd := &pb.Command{}
	switch {
	case index > h.st.Index:
		return Position{}
	case index <= h.floor || proto.Unmarshal(h.log[index], cmd) != nil:
		return Position{Index: index}
	}
	return Position{Index: index, Term: 1 + index/10, Time: time.UnixMicro(cmd.TimeMicros)}
}

// clock stamps the commands of all histories.
var clock atomic.Int64

func newHistory(t *testing.T, cluster string) *history {
	h := &history{st: state.New(), log: map[uint64][]byte{}}
	h.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: cluster}}})
	return h
}

// copy is like a copy of the data directory.
func (h *history) copy() *history { return &history{st: h.st, log: maps.Clone(h.log), floor: h.floor} }

func (h *history) writer(t *testing.T, store objstore.Store, secret string) *Writer {
	return NewWriter(store, h.st.ClusterID, h, secret, vfs.OS, t.TempDir())
}

// grow applies a command and archives it, n times.
func (h *history) grow(t *testing.T, w *Writer, n int) {
	t.Helper()
	for range n {
		h.apply(t, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: fmt.Sprint("key", clock.Load()), Value: "v"}}})
		if err := w.Write(t.Context(), h.st); err != nil {
			t.Fatal(err)
		}
	}
}

// checkRestores checks that the archive restores the state of h.
func (h *history) checkRestores(t *testing.T, store objstore.Store) {
	t.Helper()
	if got, err := Read(t.Context(), store, "", "k"); err != nil || text(t, got) != text(t, h.st) {
		t.Fatalf("the restored state differs from the state at index %d (error: %v)", h.st.Index, err)
	}
}

// newStore returns an empty deep store and its directory.
func newStore(t *testing.T) (objstore.Store, string) {
	dir := t.TempDir()
	store, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store, dir
}

func (h *history) apply(t *testing.T, cmd *pb.Command) {
	t.Helper()
	index := h.st.Index + 1
	cmd.TimeMicros = clock.Add(time.Second.Microseconds())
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
	doc := fmt.Appendf(nil, `{"schemaName":%q,"dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`, name)
	switch rng.IntN(5) {
	case 4:
		h.apply(t, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name, Admin: true, ScramVerifier: verifier}}}})
	case 0:
		h.apply(t, &pb.Command{Key: fmt.Sprint("create ", name, h.st.Index), Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
			Table: &pb.Table{Name: name, Type: "REALTIME", Schema: clusterstate.MustParseSchema(doc), ConfigJson: []byte(`{}`),
				Secrets: map[string]string{"password": password}},
		}}})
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

// TestArchiveRestoresState archives a random history through two writers with injected failures and
// damage, and restores it after every step.
func TestArchiveRestoresState(t *testing.T) {
	ctx := t.Context()
	for seed := range testutil.Scale[uint64](3, 20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		inner, dir := newStore(t)
		down := errors.New("the store is away")
		store := objstore.WithHooks(inner, objstore.Hooks{Before: func(context.Context, objstore.Op, string) error {
			if rng.IntN(8) == 0 {
				return down
			}
			return nil
		}})
		h := newHistory(t, "c1")
		writers := []*Writer{h.writer(t, store, "k"), h.writer(t, store, "k")}
		for range 60 {
			for range rng.IntN(5) {
				h.random(t, rng)
			}
			w := rng.IntN(2)
			switch files, _ := filepath.Glob(filepath.Join(dir, "state/c1/*")); rng.IntN(10) {
			case 0:
				writers[w] = h.writer(t, store, "k")
			case 1:
				h.floor = h.st.Index
			case 2, 3:
				if len(files) > 0 {
					damages[[]string{"deleted", "truncated"}[rng.IntN(2)]](t, files[rng.IntN(len(files))])
				}
			}
			writers[w].scrubbed = time.Time{}
			if err := writers[w].Write(ctx, h.st); errors.Is(err, down) {
				continue
			} else if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			got, point, err := ReadPoint(ctx, inner, "", "", "k")
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if text(t, got) != text(t, h.st) {
				t.Fatalf("seed %d: the restored state differs from the state at index %d", seed, h.st.Index)
			}
			if want := h.Position(h.st.Index); want.exact() && point.Position != want {
				t.Fatalf("seed %d: recovery point %v, want %v", seed, point, want)
			}
		}
		if err := h.writer(t, inner, "k").Write(ctx, h.st); err != nil {
			t.Fatal(err)
		}
		checkSealed(t, inner)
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
			store, _ := newStore(t)
			h := newHistory(t, "c1")
			addUser := func(name string) {
				h.apply(t, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name, Admin: true, ScramVerifier: verifier}}}})
			}
			write := func(w *Writer) {
				if err := w.Write(ctx, h.st); err != nil {
					t.Fatal(err)
				}
			}
			if tc.userInSnapshot {
				addUser("a")
			}
			old := h.writer(t, store, "old")
			write(old)
			addUser("b")
			write(old)
			addUser("c")
			write(h.writer(t, store, tc.secret))

			if got, err := Read(ctx, store, "", tc.secret); err != nil || text(t, got) != text(t, h.st) {
				t.Errorf("the restored state differs (error: %v)", err)
			}
			objects, err := list(ctx, store, "c1")
			if links, _ := objects.chain(objects.head()); err != nil || len(links) != tc.wantObjects {
				t.Errorf("a restore reads %d objects, want %d (error: %v)", len(links), tc.wantObjects, err)
			}
		})
	}
}

// A restore may lack the cluster secret, and the garbage collector never uses it.
func TestReplayWithoutSecretHasSameEffects(t *testing.T) {
	store, _ := newStore(t)
	h := newHistory(t, "c1")
	w := h.writer(t, store, "secret")
	put := func(c *pb.PutUser) {
		t.Helper()
		h.apply(t, &pb.Command{Body: &pb.Command_PutUser{PutUser: c}})
		if err := w.Write(t.Context(), h.st); err != nil {
			t.Fatal(err)
		}
	}
	put(&pb.PutUser{User: &pb.User{Name: "root", Admin: true, ScramVerifier: verifier}})
	put(&pb.PutUser{User: &pb.User{Name: "ann", Admin: true, ScramVerifier: verifier}})
	put(&pb.PutUser{User: &pb.User{Name: "ann", ScramVerifier: verifier}, Checked: true, Before: h.st.User("ann")})
	st, err := Read(t.Context(), store, "c1", "")
	if err != nil {
		t.Fatal(err)
	}
	if seal, _ := Seal("secret"); h.st.User("ann").Admin || text(t, st) != text(t, h.st.WithSecrets(seal)) {
		t.Errorf("the cluster has %v, and the replay %v", h.st.User("ann"), st.User("ann"))
	}
}
