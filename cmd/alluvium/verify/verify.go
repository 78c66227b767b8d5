// Package verify checks temporal tables and receipts offline. It trusts only the public keys that
// the caller supplies, and never writes to the deep store.
//
// The commits of temporal tables form a Merkle tree. A checkpoint is a signed statement of its root,
// and a receipt is a signed statement that a query returned a result (see package
// attestation). Either one authenticates the commit log up to its commit. The log in turn
// authenticates the object definitions and the digests of the rows. Nothing else in the deep store is
// signed, so the verifier builds its own segment files from the stored values, and checks those files
// against the digests. A temporary standalone node recomputes the result of a receipt from them. Stored
// statistics, indexes and row counts are only compared.
package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// Verification can fail with these errors, a *ForgeryError, attestation.ErrWrongKey or
// attestation.ErrBadSignature.
var (
	ErrTruncated      = errors.New("the commit log is truncated")
	ErrUnsigned       = errors.New("commits are not signed")
	ErrExpired        = errors.New("the data for this receipt has expired")
	ErrErased         = errors.New("the data for this receipt has been erased")
	ErrResultMismatch = errors.New("the result does not match the receipt")
)

// ForgeryError reports that the deep store contradicts the signed commit log, and names the
// affected commits.
type ForgeryError = expiry.MismatchError

func forged(commit uint64, format string, args ...any) error {
	return &ForgeryError{First: commit, Last: commit, Reason: fmt.Sprintf(format, args...)}
}

// Options selects what to verify.
type Options struct {
	Store objstore.Store
	// Keyring decrypts the unsealed rows of tables that have their own key. It may be nil.
	Keyring *keyring.Ring
	Keys    attestation.PublicKeys
	// Cluster may be "" if the store holds only one cluster.
	Cluster string
	// Receipt is the output of the RECEIPT statement. If Receipt is nil, Tables names the tables to
	// verify. If Tables is empty too, all temporal tables are verified.
	Receipt []byte
	Tables  []string
	// Checkpoint, if set, is a signed checkpoint that the caller saved after an earlier verification. The
	// commit log must extend it, and older checkpoints are not read.
	Checkpoint []byte
	// AllowUnsigned accepts commits after the last signature, which a running cluster usually has.
	AllowUnsigned bool
	// AllowUnverifiedIndexes accepts, with a warning, segments whose indexes cannot be rebuilt for comparison.
	AllowUnverifiedIndexes bool
	// AllowForks lists other clusters whose checkpoints may contradict the commit log, as they do after
	// a restore to an earlier time.
	AllowForks []string
	// MemoryBytes is the available memory, which limits the decoded size of a segment. If it is 0, the
	// memory of the process is used.
	MemoryBytes int64
	// Export, if set, receives the evidence as JSON lines for an independent verifier.
	Export io.Writer
}

// Report describes a successful verification.
type Report struct {
	Cluster string
	// Commits is the size of the commit log, and Checked the number of commits that were verified.
	Commits, Checked uint64
	// Checkpoint is the latest checkpoint, or nil. Signed is the latest commit that is
	// covered by the signature of Checkpoint or of the receipt.
	Checkpoint *attestation.Checkpoint
	Signed     uint64
	Tables     []TableReport
	Receipt    *attestation.Receipt
	// Result is the recomputed result of Receipt, SnapshotTime the time of the commit that it read, and
	// Tags the tags that its statement names.
	Result       *attestation.Result
	SnapshotTime time.Time
	Tags         []TagReport
	// Warnings describe what could not be verified, and the signed commits that can have changed what a
	// query returns for the past, such as erasures.
	Warnings []string
}

// TableReport holds the row counts that expiry.RowVerifier reported for one table.
type TableReport struct {
	Name                         string
	Verified, Removed, Uncovered uint64
}

// verifier is the state of one verification.
type verifier struct {
	Options
	report      Report
	dir         string // temporary directory
	st          *state.State
	checkpoints []*checkpoint // oldest first
	tree        *clusterstate.CommitTree
	// commits holds the commits of excerpt in order, or all commits if excerpt is nil.
	commits     []*pb.Commit
	excerpt     *excerpt
	definitions []*pb.Definition // the changes of all commits, oldest first
	// definedBy holds the commit that last changed each definition, by ID.
	definedBy map[uint32]uint64
	// verified holds the records of the rebuilt segments and of their partitions, from which the result
	// of a receipt is recomputed.
	verified []*pb.Change
}

// Run verifies the commit log, the definitions, and either tables or a receipt.
func Run(ctx context.Context, opt Options) (_ *Report, err error) {
	opt.MemoryBytes = cmp.Or(opt.MemoryBytes, resource.Process().Total)
	v := &verifier{Options: opt}
	if opt.Receipt != nil {
		if v.report.Receipt, err = openReceipt(opt); err != nil {
			return nil, fmt.Errorf("receipt: %w", err)
		}
	}
	if v.dir, err = os.MkdirTemp("", "alluvium-verify-"); err != nil {
		return nil, err
	}
	defer os.RemoveAll(v.dir)
	for _, step := range []func(context.Context) error{v.readState, v.checkLog, v.checkDefinitions, v.exportLog, v.checkTables} {
		// The state machine trusts its snapshots, so a crafted one can make it panic.
		if err := safego.Call(func() error { return step(ctx) }); err != nil {
			return nil, err
		}
	}
	if opt.Receipt != nil {
		v.discloseDefinitions()
		err = v.checkResult(ctx)
	} else {
		v.discloseDroppedTables()
		err = v.checkSigned(v.report.Commits)
	}
	if err != nil {
		return nil, err
	}
	v.report.Checked = uint64(len(v.commits))
	return &v.report, nil
}

func openReceipt(opt Options) (*attestation.Receipt, error) {
	signed := &attestation.SignedReceipt{}
	if err := decodeStrictly(opt.Receipt, signed); err != nil {
		return nil, fmt.Errorf("the file is not the output of a RECEIPT statement: %w", err)
	}
	r := &attestation.Receipt{}
	if err := signed.Open(opt.Keys, r); err != nil {
		return nil, err
	}
	if r.Snapshot == 0 || r.Snapshot > r.Head {
		return nil, fmt.Errorf("commit %d did not exist when the receipt was issued", r.Snapshot)
	}
	if clusterstate.VerifyInclusion(r.Snapshot, r.Head, r.SnapshotHash, r.Root, r.Inclusion) != nil {
		return nil, forged(r.Snapshot, "the inclusion proof is invalid")
	}
	if signed.Result != nil && signed.Result.Hash() != r.ResultHash {
		return nil, fmt.Errorf("%w: the rows in the file do not match the signed hash", ErrResultMismatch)
	}
	return r, nil
}

// readState reads the checkpoints and the cluster state from the deep store, in that order. A running
// cluster writes the state before the checkpoint, so no checkpoint is newer than the state.
func (v *verifier) readState(ctx context.Context) error {
	ids, err := archive.Clusters(ctx, v.Store)
	if err != nil {
		return err
	}
	if v.Cluster == "" && len(ids) == 1 {
		v.Cluster = ids[0]
	}
	if err := v.readCheckpoints(ctx); err != nil {
		return err
	}
	if v.st, err = archive.Read(ctx, v.Store, v.Cluster, ""); err != nil {
		return err
	}
	v.report.Cluster, v.report.Commits = v.Cluster, v.st.CommitLog().Head()
	return nil
}

// checkSigned fails if no signature covers a commit.
func (v *verifier) checkSigned(commit uint64) error {
	switch signed := v.report.Signed; {
	case signed == 0:
		return fmt.Errorf("%w: the deep store has no signature for the commit log; start the controllers with --signing-key", ErrUnsigned)
	case commit > signed && !v.AllowUnsigned:
		return fmt.Errorf("%w: no signature covers commits %d to %d; if the cluster is running, retry or pass --allow-unsigned", ErrUnsigned, signed+1, commit)
	}
	return nil
}

// selectTables returns the tables whose rows are verified.
func (v *verifier) selectTables() (tables []*pb.Table, _ error) {
	if r := v.report.Receipt; r != nil {
		for _, id := range r.Tables {
			if v.st.Table(id) == nil {
				return nil, v.droppedError(id)
			}
			tables = append(tables, v.st.Table(id))
		}
		return tables, nil
	}
	for _, name := range v.Tables {
		t := v.st.TableByName(name)
		if !t.GetTemporal() {
			return nil, fmt.Errorf("temporal table %q does not exist", name)
		}
		tables = append(tables, t)
	}
	if len(tables) > 0 {
		return tables, nil
	}
	return slices.DeleteFunc(slices.Collect(v.st.Tables()), func(t *pb.Table) bool { return !t.Temporal || t.Pending != nil }), nil
}

func (v *verifier) droppedError(table uint32) error {
	for _, d := range v.definitions {
		if d.Id == table && d.Dropped {
			return cmp.Or(v.checkSigned(d.Commit), fmt.Errorf("%w: commit %d dropped table %q", ErrErased, d.Commit, d.Name))
		}
	}
	return fmt.Errorf("the receipt refers to table %d, which does not exist", table)
}
