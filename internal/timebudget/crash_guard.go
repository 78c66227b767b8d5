package timebudget

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

const (
	// maxCrashes is the number of crashes that suspends a key.
	maxCrashes = 3
	// The first suspension is short, because the crashes may have another cause. Each further one is four times as long.
	minSuspension, maxSuspension = 30 * time.Second, 8 * time.Hour
	// probation is how long the work of a key is recorded, from its first call in this process. Work that causes a
	// crash loop is retried early in every process, so later calls need not pay for the disk.
	probation = time.Minute
	// maxDiskWait limits how long work waits for its marker file.
	maxDiskWait = 100 * time.Millisecond
	// forgetAfter is the age at which the records of dropped tables and replaced expressions can be deleted.
	forgetAfter = 24 * time.Hour
	// markerFormat is the name of a marker file: the table, the crashes, resumeAt, whether work is running, and the version.
	markerFormat = "%d-%d-%d-%t-%s"
)

// ErrCrashed is returned for work that a CrashGuard has suspended.
var ErrCrashed = errors.New("the process ended repeatedly while it evaluated the table's expressions")

// CrashGuard suspends work during which the process keeps dying. It is safe for concurrent use, and nil suspends nothing.
//
// The state of a key is the name of an empty marker file, which needs neither data blocks nor encryption. Markers are
// not synced, because they only have to outlive the process. A disk error at worst miscounts a crash.
type CrashGuard struct {
	fs  vfs.FS
	dir string

	mu      sync.Mutex // guards the map and its records; never held during I/O
	records map[Key]*crashRecord
}

type crashRecord struct {
	crashes   int
	resumeAt  int64 // Unix seconds
	running   int   // calls that began during the probation
	firstCall time.Time
	trusted   bool            // a call has succeeded after the probation
	marker    string          // the file on disk, or ""
	saving    context.Context // set while a goroutine updates the marker; done when it ends, or after maxDiskWait
}

// OpenCrashGuard counts a crash for each key whose work was running when the last process that used dir ended.
func OpenCrashGuard(fs vfs.FS, dir string, log *slog.Logger) *CrashGuard {
	g := &CrashGuard{fs: fs, dir: dir, records: map[Key]*crashRecord{}}
	names, _ := fs.List(dir) // the first marker creates the directory
	for _, name := range names {
		key, r, crashed := Key{}, &crashRecord{marker: name}, false
		_, err := fmt.Sscanf(name, markerFormat, &key.Table, &r.crashes, &r.resumeAt, &crashed, &key.Version)
		if err != nil || g.records[key] != nil || !crashed && time.Since(time.Unix(r.resumeAt, 0)) > forgetAfter {
			_ = fs.Remove(filepath.Join(dir, name))
			continue
		}
		if crashed {
			r.crashes++
			r.resumeAt = time.Now().Add(Suspension(r.crashes)).Unix()
		}
		g.records[key] = r
		if err := g.check(key); err != nil {
			log.Error("suspended background work of a table; change or drop its views, star-trees or transforms if they cause the crashes",
				"table_id", key.Table, "reason", err)
		}
		g.update(key, func(*crashRecord) {})
	}
	return g
}

// Suspension returns how long work pauses after a number of crashes. It is randomized, so that a table that only ran at
// the same time as the fatal one resumes at another time.
func Suspension(crashes int) time.Duration {
	if crashes < maxCrashes {
		return 0
	}
	d := retry.Delay(2*(crashes-maxCrashes), minSuspension, maxSuspension)
	return d + rand.N(d)
}

// Run calls work, or fails with ErrCrashed if key is suspended. key.Version must be a word that is valid in a file name.
func (g *CrashGuard) Run(key Key, work func() error) error {
	if g == nil {
		return work()
	}
	if err := g.check(key); err != nil {
		return err
	}
	var recorded, succeeded bool
	g.update(key, func(r *crashRecord) {
		if r.firstCall.IsZero() {
			r.firstCall = time.Now()
		}
		if recorded = !r.trusted; recorded {
			r.running++
		}
	})
	if recorded {
		defer g.update(key, func(r *crashRecord) {
			r.trusted = r.trusted || succeeded && time.Since(r.firstCall) >= probation
			if r.running--; r.running == 0 && r.trusted {
				r.crashes = 0
			}
		})
	}
	err := work()
	succeeded = err == nil
	return err
}

// check returns an error that wraps ErrCrashed if key is suspended.
func (g *CrashGuard) check(key Key) error {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.records[key]; r != nil && r.crashes >= maxCrashes && time.Now().Unix() < r.resumeAt {
		return fmt.Errorf("%w (%d times; suspended until %s)", ErrCrashed, r.crashes, time.Unix(r.resumeAt, 0).UTC().Format(time.RFC3339))
	}
	return nil
}

// update changes the record of key and waits for its marker. All callers share one deadline, so a hanging write delays
// them only once.
func (g *CrashGuard) update(key Key, change func(*crashRecord)) {
	g.mu.Lock()
	r := g.records[key]
	if r == nil {
		maps.DeleteFunc(g.records, func(_ Key, r *crashRecord) bool {
			return r.running == 0 && r.marker == "" && r.saving == nil && time.Since(r.firstCall) > forgetAfter
		})
		r = &crashRecord{}
		g.records[key] = r
	}
	if change(r); r.saving == nil && r.marker != r.markerName(key) {
		ctx, done := context.WithTimeout(context.Background(), maxDiskWait)
		r.saving = ctx
		go func() {
			defer done()
			g.save(key, r)
		}()
	}
	saving := r.saving
	g.mu.Unlock()
	if saving != nil {
		<-saving.Done()
	}
}

// save updates the marker until it matches r. After an error, the next update tries again.
func (g *CrashGuard) save(key Key, r *crashRecord) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for r.marker != r.markerName(key) {
		from, to := r.marker, r.markerName(key)
		g.mu.Unlock()
		err := g.moveMarker(from, to)
		g.mu.Lock()
		if err != nil {
			break
		}
		r.marker = to
	}
	r.saving = nil
}

func (r *crashRecord) markerName(key Key) string {
	if r.crashes == 0 && r.running == 0 {
		return ""
	}
	return fmt.Sprintf(markerFormat, key.Table, r.crashes, r.resumeAt, r.running > 0, key.Version)
}

func (g *CrashGuard) moveMarker(from, to string) error {
	if to == "" {
		return g.fs.RemoveAll(filepath.Join(g.dir, from)) // unlike Remove, it accepts a missing file
	}
	if from != "" {
		if err := g.fs.Rename(filepath.Join(g.dir, from), filepath.Join(g.dir, to)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	_ = g.fs.MkdirAll(g.dir) // Create reports the failure
	f, err := g.fs.Create(filepath.Join(g.dir, to))
	if err != nil {
		return err
	}
	return f.Close()
}
