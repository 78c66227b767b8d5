package archive

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// Wipe removes the values of erased tables from the objects that precede a clean snapshot. It writes a
// new chain with redacted copies, and then deletes the originals. That can take minutes, so a Wipe
// runs concurrently with its Writer, and uses only the Writer's immutable fields.
type Wipe struct {
	w      *Writer
	old    timeline
	end    uint64 // log index of the clean snapshot
	erased func(tableID uint32) bool
	// written holds the hashes of the copies. A copy of a redacted object can be the same object.
	written map[string]bool
}

// BeginWipe writes a snapshot of st, in which a wipe job is running, and returns the Wipe of all earlier
// objects.
func (w *Writer) BeginWipe(ctx context.Context, st *state.State) (*Wipe, error) {
	w.listed, w.scrubbed = time.Time{}, time.Time{}
	if err := w.Write(ctx, st); err != nil {
		return nil, err
	}
	if st.Index < w.head.Index {
		return nil, errors.New("another controller has just archived a later state")
	}
	if err := w.snapshot(ctx, st); err != nil {
		return nil, err
	}
	old := w.objects
	delete(old, w.head.hash)
	w.objects = timeline{w.head.hash: w.head}
	return &Wipe{w: w, old: old, end: st.Index, erased: st.Erasing(), written: map[string]bool{}}, nil
}

// Run performs the wipe. It copies only what a restore to start or to a later time needs. Run may be
// retried after an error.
func (p *Wipe) Run(ctx context.Context, start time.Time) error {
	parent := noParent
	for _, chain := range p.chains() {
		if chain[0].Index >= p.end || chain[len(chain)-1].Time.Before(start) {
			continue
		}
		// A chain that cannot be copied leaves a hole, which a restore reports.
		last, err := p.copyChain(ctx, chain, parent)
		if err == nil {
			parent = last
		} else if !errors.Is(err, ErrDamaged) && !errors.Is(err, errOtherSecret) {
			return err
		}
	}
	return p.w.delete(ctx, slices.DeleteFunc(p.old.oldestFirst(), func(o *object) bool { return p.written[o.hash] }))
}

// chains returns the longest chain of each snapshot, oldest first.
func (p *Wipe) chains() (chains [][]*object) {
	taken := map[uint64]bool{}
	for _, o := range p.old.newestFirst() {
		if n := len(chains); n > 0 && o.Index > chains[n-1][0].Index {
			continue
		}
		if chain, err := p.old.chain(o); err == nil && !taken[chain[0].Index] {
			chains, taken[chain[0].Index] = append(chains, chain), true
		}
	}
	slices.Reverse(chains)
	return chains
}

// errOtherSecret marks an object with credentials that an earlier cluster secret decrypts. A wipe
// deletes such objects, so that the old secret becomes useless.
var errOtherSecret = errors.New("the object was written with another cluster secret")

// entry is a command of a journal.
type entry struct {
	index uint64
	cmd   *pb.Command
}

// copyChain replaces a chain with a redacted snapshot and one redacted journal, and returns the hash of
// the last object that it has written.
func (p *Wipe) copyChain(ctx context.Context, chain []*object, parent string) (string, error) {
	w, base := p.w, chain[0]
	var st *state.State
	if err := base.get(ctx, w.store, func(in io.Reader) (err error) {
		st, err = state.Read(in)
		return err
	}); err != nil {
		return "", err
	}
	journals, err := p.readJournals(ctx, chain)
	if err != nil {
		return "", err
	}
	otherSecret := false
	redactor, st, err := state.NewRedactor(st, p.erased, func(sealed string) string {
		plain := w.open(sealed)
		otherSecret = otherSecret || Sealed(plain)
		return plain
	})
	if err != nil {
		return "", err
	}
	end := base.Position
	for i, journal := range journals {
		if !redactJournal(redactor, journal) {
			journals = journals[:i]
			break
		}
		end = chain[i+1].Position
	}
	if otherSecret {
		return "", errOtherSecret
	}

	o := &object{Position: base.Position, cluster: w.cluster, snapshot: true, parent: parent}
	if err := w.upload(ctx, o, func(out io.Writer) error {
		_, err := st.WriteTo(out)
		return err
	}); err != nil {
		return "", err
	}
	if p.written[o.hash] = true; len(journals) == 0 {
		return o.hash, nil
	}
	// The position has no term, so that no Writer extends the redacted chain.
	o = &object{Position: Position{Index: end.Index, Time: end.Time}, cluster: w.cluster, parent: o.hash}
	err = w.upload(ctx, o, func(out io.Writer) error {
		j := recordio.NewJournalWriter(out, w.cluster, base.Index, end.Index)
		for _, e := range slices.Concat(journals...) {
			if err := j.Add(e.index, e.cmd); err != nil {
				return err
			}
		}
		return j.Close()
	})
	p.written[o.hash] = true
	return o.hash, err
}

// redactJournal redacts commands in place, and reports whether they still have the same outcomes.
func redactJournal(redactor *state.Redactor, journal []entry) bool {
	for i, e := range journal {
		cmd, err := redactor.Command(e.index, e.cmd)
		if err != nil {
			return false
		}
		journal[i].cmd = cmd
	}
	return true
}

// readJournals returns the commands of each journal of a chain, up to the first damaged one.
func (p *Wipe) readJournals(ctx context.Context, chain []*object) ([][]entry, error) {
	journals, damaged := make([][]entry, len(chain)-1), make([]bool, len(chain)-1)
	g, ctx := safego.NewGroup(ctx)
	g.SetLimit(maxRequests)
	for i, o := range chain[1:] {
		g.Start(func() error {
			err := o.get(ctx, p.w.store, func(in io.Reader) error {
				_, err := state.ReadJournal(in, o.cluster, chain[i].Index, func(index uint64, cmd *pb.Command) {
					journals[i] = append(journals[i], entry{index, cmd})
				})
				return err
			})
			if damaged[i] = errors.Is(err, ErrDamaged); damaged[i] {
				return nil
			}
			return err
		})
	}
	err := g.Wait()
	if i := slices.Index(damaged, true); i >= 0 {
		journals = journals[:i]
	}
	return journals, err
}
