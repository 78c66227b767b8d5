package loadcmd

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/server/load"
)

// ingestion holds the state of one invocation of `alluvium ingest`.
type ingestion struct {
	opt      *ingestOptions
	file     file.Options
	req      rest.BeginRequest
	c        *rest.LoadClient
	out      io.Writer
	progress *progress

	inputs []file.Input
	table  *schema.Table
	load   rest.LoadInfo
	dir    string

	created  bool     // this command created the table
	inferred bool     // the table is empty and its schema was inferred from the files
	readAll  bool     // infer types from all rows, because the types inferred from a sample did not fit
	skipped  []string // files with an unrecognized extension
	unused   []string // input columns that the table does not have
	rejected load.Rejected
	logged   rest.RejectedRows // the rejected rows of a temporal table, whose load builds no segment that could log them
}

func (in *ingestion) run(ctx context.Context, paths []string) error {
	in.file.Skipped = func(path string) {
		in.skipped = append(in.skipped, path+": unrecognized file extension")
	}
	in.file.Stores = file.NewStores(in.file.S3)
	defer in.file.Stores.Close()
	inputs, err := file.Find(ctx, paths, in.file)
	if err != nil {
		return err
	}
	in.inputs = inputs
	err = in.attempt(ctx)
	if errors.Is(err, file.ErrMismatch) && in.inferred && !in.readAll {
		fmt.Fprintf(in.out, "note: the types inferred from a sample do not fit all rows (%v); inferring them from all rows\n", err)
		if err := in.dropTable(ctx); err != nil {
			return err
		}
		in.inputs, in.readAll = inputs, true
		err = in.attempt(ctx)
	}
	if err != nil {
		return in.cleanUp(ctx, err)
	}
	return in.reportSkipped()
}

// apiName returns the table's name for API calls. A REALTIME table needs its type suffix, because
// the bare name refers to the OFFLINE table if both exist.
func (in *ingestion) apiName() string {
	if in.table.Type == schema.Realtime {
		return in.table.NameWithType()
	}
	return in.table.Name
}

// attempt finds or creates the table and loads the inputs once.
func (in *ingestion) attempt(ctx context.Context) error {
	start := time.Now()
	var err error
	if in.table, err = in.findTable(ctx); err != nil {
		return err
	}
	if in.table.Model() == schema.ModelTemporal {
		return in.loadTemporal(ctx)
	}
	if in.opt.sql != "" || in.opt.message != "" {
		return fmt.Errorf("table %q is not temporal: --sql and --message do not apply", in.opt.table)
	}
	if done, err := in.skipLoadedFiles(ctx); done || err != nil {
		return err
	}
	if in.req.Key = in.opt.key; in.req.Key == "" {
		// A resumed load keeps the segments that it has staged, so the inputs must be the same and in the same order.
		files := make([]string, len(in.inputs))
		for i, f := range in.inputs {
			files[i] = fmt.Sprintf("%q %d %q", f.Path, f.Bytes, f.Version)
		}
		in.req.Key = in.idempotencyKey(files)
	}
	if in.load, err = in.begin(ctx); err != nil {
		return err
	}
	// A repeated --replace must run again, because the table may have changed since the earlier load. Its new
	// idempotency key is derived from that load, so that it too can be resumed after an interruption.
	for in.load.Status == "COMMITTED" && in.req.Mode != "append" && in.opt.key == "" {
		in.req.Key = in.idempotencyKey([]string{fmt.Sprint(in.req.Key, " after load ", in.load.ID)})
		if in.load, err = in.begin(ctx); err != nil {
			return err
		}
	}
	in.c.RetryTimeout = in.opt.retryTimeout
	if in.load.Status == "COMMITTED" {
		in.nothingToDo([]rest.LoadInfo{in.load})
		return nil
	}
	if n := len(in.load.Staged); n > 0 {
		fmt.Fprintf(in.out, "resuming load %d: %d %s already uploaded\n", in.load.ID, n, plural.Form(n, "segment is", "segments are"))
	}
	done, err := in.buildAndCommit(ctx)
	in.progress.end()
	if err != nil {
		return in.abort(ctx, err)
	}
	in.printSummary(done, time.Since(start))
	return nil
}

// ExitSkipped is the exit status of a load that succeeded but skipped rows, columns or files.
const ExitSkipped = 3

// reportSkipped prints the files, columns and rows that were skipped. If there are any, it fails
// with ExitSkipped unless --lenient is set.
func (in *ingestion) reportSkipped() error {
	leftOut := slices.Concat(in.skipped, in.unused, in.rejected.Messages())
	for _, what := range leftOut {
		fmt.Fprintln(in.out, "skipped:", what)
	}
	if len(leftOut) == 0 || in.opt.lenient {
		return nil
	}
	fmt.Fprintf(in.out, "exiting with status %d because some input was skipped; use --lenient to exit with status 0\n", ExitSkipped)
	return &cli.ExitError{Code: ExitSkipped}
}

// cleanUp handles a failed load. If this command created the table, cleanUp deletes the table
// again, unless the load can be resumed.
func (in *ingestion) cleanUp(ctx context.Context, cause error) error {
	var unavailable *rest.UnavailableError
	if !in.created || ctx.Err() != nil || errors.As(cause, &unavailable) {
		return cause
	}
	if err := in.dropTable(ctx); err != nil {
		return fmt.Errorf("%w (and the new table could not be removed: %w)", cause, err)
	}
	return fmt.Errorf("%w; the new table was removed", cause)
}

// begin starts a batch load on the controller, or resumes the load with the same idempotency key.
// If the table was altered since that load began, the segments already uploaded may split the rows
// differently from new ones, so the load is aborted and restarted.
func (in *ingestion) begin(ctx context.Context) (rest.LoadInfo, error) {
	l, err := in.c.Begin(ctx, in.apiName(), in.req)
	if err != nil || l.Status != "OPEN" || l.Version == in.table.Version {
		return l, err
	}
	if err := in.c.Abort(ctx, in.apiName(), l.ID, errTableChanged); err != nil {
		return l, err
	}
	// This command's table definition is out of date. Segments built from it could lack a column
	// that ALTER TABLE has just added and backfilled.
	if l.Version > in.table.Version {
		return l, fmt.Errorf("table %q was changed while the load was starting: run the command again", in.table.Name)
	}
	fmt.Fprintf(in.out, "table %s was altered after load %d started; rebuilding all segments\n", in.table.Name, l.ID)
	return in.c.Begin(ctx, in.apiName(), in.req)
}

var errTableChanged = errors.New("the table was altered before the load was resumed")

// idempotencyKey hashes descriptions of the input files and the options, so that rerunning a command refers to the same
// load, even after the table is altered.
func (in *ingestion) idempotencyKey(files []string) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %d\n", in.req.Mode, in.req.From, in.req.To, in.opt.rowsPerSegment)
	fmt.Fprintf(h, "%q %d %d %q %q %q\n", in.file.Format, in.file.Delimiter, in.file.Escape, in.file.Encoding, in.file.Null, in.file.Header)
	if in.file.NoQuotes {
		fmt.Fprintln(h, "no quotes")
	}
	for _, f := range files {
		fmt.Fprintln(h, f)
	}
	if in.opt.again {
		io.CopyN(h, rand.Reader, 16) // crypto/rand never fails
	}
	return "ingest-" + hex.EncodeToString(h.Sum(nil)[:12])
}

// buildAndCommit builds and uploads the segments that are not staged yet, and commits the load.
func (in *ingestion) buildAndCommit(ctx context.Context) (rest.LoadInfo, error) {
	var err error
	if in.dir, err = makeTempDir(in.opt.tempDir); err != nil {
		return rest.LoadInfo{}, err
	}
	defer os.RemoveAll(in.dir)
	defer ballast()()
	staged := map[string]bool{}
	for _, s := range in.load.Staged {
		staged[s.Name] = true
	}
	files, late := in.file, lateColumns{known: in.unused}
	files.Unused, files.Decode.SampledTypes = late.add, in.inferred && !in.readAll
	sum, err := load.Build(ctx, load.Options{
		Table: in.table, Dir: in.dir, FS: scratchFS{vfs.OS}, Load: strconv.FormatUint(in.load.ID, 10), RowsPerSegment: in.opt.rowsPerSegment,
		Workers: in.opt.workers, File: files, Progress: in.progress.update, Done: func(name string) bool { return staged[name] },
		Strict: files.Decode.SampledTypes, // a mismatch may mean that the types inferred from the sample are wrong
	}, in.inputs, in.stage)
	if err != nil {
		return rest.LoadInfo{}, err
	}
	if len(late.found) > 0 && in.inferred && !in.readAll {
		return rest.LoadInfo{}, fmt.Errorf("%w: %s", file.ErrMismatch, late.found[0])
	}
	in.unused, in.rejected = append(in.unused, late.found...), sum.Rejected
	in.progress.committing()
	return in.c.Commit(ctx, in.apiName(), in.load.ID, len(sum.Names))
}

// lateColumns collects input columns that the table does not have, other than those that inference
// has skipped.
type lateColumns struct {
	known []string
	mu    sync.Mutex // guards found
	found []string
}

func (l *lateColumns) add(what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.known, what) && !slices.Contains(l.found, what) {
		l.found = append(l.found, what)
	}
}

// stage uploads a segment and removes its file.
func (in *ingestion) stage(ctx context.Context, b load.Built) error {
	if err := in.c.Stage(ctx, in.apiName(), in.load.ID, b.Name, b.Path, b.CRC); err != nil {
		return fmt.Errorf("%s: %w", inputNames(b.Inputs), err)
	}
	return os.Remove(b.Path)
}

// inputNames names the files that a segment was built from.
func inputNames(inputs []file.Input) string {
	const show = 3
	var names []string
	for _, i := range inputs[:min(len(inputs), show)] {
		names = append(names, i.Path)
	}
	if n := len(inputs) - show; n > 0 {
		names = append(names, fmt.Sprintf("%d more", n))
	}
	return strings.Join(names, ", ")
}

// abort aborts the load and returns the error to show. After an interrupt or an outage, it leaves
// the load open so that it can be resumed.
func (in *ingestion) abort(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted; nothing was published; to resume, run %s", in.resumeCommand())
	}
	var unavailable *rest.UnavailableError
	if errors.As(cause, &unavailable) {
		return fmt.Errorf("%w; nothing was published; to resume, run %s", cause, in.resumeCommand())
	}
	if err := in.c.Abort(ctx, in.apiName(), in.load.ID, cause); err != nil {
		return fmt.Errorf("%w; nothing was published (and load %d could not be aborted: %w)", cause, in.load.ID, err)
	}
	return fmt.Errorf("%w; nothing was published", cause)
}

// resumeCommand describes the command that resumes this load.
func (in *ingestion) resumeCommand() string {
	if in.opt.again {
		return "the same command with --key " + in.req.Key + " and without --again"
	}
	return "the same command"
}

func (in *ingestion) printSummary(done rest.LoadInfo, took time.Duration) {
	seconds := max(took.Seconds(), 1e-3)
	replaced := ""
	if in.req.Mode != "append" {
		replaced = fmt.Sprintf(", replacing %d", done.Replaced)
	}
	fmt.Fprintf(in.out, "loaded %s in %s%s, %s, %.1f s, %s rows/s\n", cli.CountOf(done.Rows, "row"), cli.CountOf(done.Segments, "segment"),
		replaced, cli.FormatBytes(int64(done.Bytes)), seconds, cli.FormatCount(int64(float64(done.Rows)/seconds)))
}

const tempPrefix = "alluvium-ingest-"

// makeTempDir creates a temporary directory whose name contains the process ID. It also removes
// directories left behind by processes that no longer exist.
func makeTempDir(base string) (string, error) {
	if base == "" {
		base = os.TempDir()
	}
	left, err := filepath.Glob(filepath.Join(base, tempPrefix+"*"))
	if err != nil {
		return "", err
	}
	for _, dir := range left {
		text, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), tempPrefix), "-")
		if pid, err := strconv.Atoi(text); err == nil && !processExists(pid) {
			os.RemoveAll(dir) // best effort; the next run retries
		}
	}
	return os.MkdirTemp(base, fmt.Sprintf("%s%d-", tempPrefix, os.Getpid()))
}

// processExists reports whether a process may still be running.
func processExists(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	err = p.Signal(syscall.Signal(0))
	return !errors.Is(err, os.ErrProcessDone) && !errors.Is(err, syscall.ESRCH)
}
