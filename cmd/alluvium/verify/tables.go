package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// errTooLarge reports stored rows that the verifier refuses to decode. A few bytes can describe gigabytes
// of repeated values. Commits do not sign the size of their rows, so a large size proves no forgery.
var errTooLarge = errors.New("either the stored data is damaged, or verification needs more memory (see --memory-bytes)")

// A build holds several copies of one column, and the check of a digest holds all columns at once. Their
// decoded sizes are limited to Options.MemoryBytes divided by these numbers.
const (
	columnMemoryDivisor  = 8
	segmentMemoryDivisor = 2
)

func (v *verifier) checkTables(ctx context.Context) error {
	tables, err := v.selectTables()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(v.localStore(), "segments"), 0o700); err != nil {
		return err
	}
	if err := node.MarkDirectory(v.localStore()); err != nil {
		return err
	}
	for _, t := range tables {
		if err := (&tableCheck{verifier: v, table: t}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// localStore is the directory of the rebuilt files, and the deep store of the temporary node.
func (v *verifier) localStore() string { return filepath.Join(v.dir, "deep-store") }

// tableCheck verifies the rows of one table.
type tableCheck struct {
	*verifier
	table  *pb.Table
	blocks *blockstore.Reader
	// namePrefix distinguishes the files of rebuildForReceipt.
	namePrefix string
}

func (t *tableCheck) run(ctx context.Context) error {
	if err := cmp.Or(t.checkConfig(), t.checkLayouts(), t.checkPlacement(), t.checkRewritesSigned(), t.checkPins(), t.exportSchemas()); err != nil {
		return err
	}
	t.blocks = blockstore.NewReader(t.Store, t.Keyring)
	defer t.blocks.Close()
	sum := TableReport{Name: t.table.Name}
	var buckets []*bucketCheck
	for id := range clusterstate.Buckets(t.table) {
		b := &bucketCheck{tableCheck: t, rows: expiry.RowVerifier{Table: t.table, Bucket: id}}
		defer b.close()
		buckets = append(buckets, b)
	}
	check := t.checkBuckets
	if clusterstate.Moved(t.table, 0) {
		check = t.checkRewrittenBuckets
	}
	if err := check(ctx, buckets); err != nil {
		return err
	}
	for _, b := range buckets {
		sum.Verified, sum.Removed, sum.Uncovered = sum.Verified+b.rows.Verified, sum.Removed+b.rows.Removed, sum.Uncovered+b.rows.Uncovered
	}
	t.report.Tables = append(t.report.Tables, sum)
	t.discloseErasures()
	t.discloseImports()
	return nil
}

// checkBuckets verifies the buckets one at a time.
func (t *tableCheck) checkBuckets(ctx context.Context, buckets []*bucketCheck) error {
	for _, b := range buckets {
		if err := b.load(ctx); err != nil {
			return err
		}
		if err := b.verify(ctx); err != nil {
			return err
		}
		b.recordRebuilt(b.endSeq())
		b.close()
	}
	return nil
}

// checkRewritesSigned checks that a signature covers the table's definition and its removals. Unlike
// other commits, these determine how the rows of earlier commits are read and verified.
func (t *tableCheck) checkRewritesSigned() error {
	last := t.definedBy[t.table.Id]
	for number, tc := range t.ownCommits {
		if tc.Removal != nil {
			last = max(last, number)
		}
	}
	return t.checkSigned(last)
}

// checkPins checks the ranges of commits that the table claims to have exempted from expiry. A false pin
// would let a query read a commit whose rows are partly gone.
func (t *tableCheck) checkPins() error {
	var signed *pb.Removal
	commit, inherited := t.report.Commits, false
	for number, tc := range t.ownCommits {
		if tc.Removal != nil && tc.Removal.Rows == 0 {
			signed, commit, inherited = tc.Removal, number, tc.TableId != t.table.Id
		}
	}
	whole, partial := clusterstate.PinDigests(t.table.Horizon.GetPins())
	if bytes.Equal(whole, signed.GetPins()) && (bytes.Equal(partial, signed.GetPartialPins()) || inherited && partial == nil) {
		return nil
	}
	return forged(commit, "the commits of table %q that are exempt from expiry differ from what the commit recorded", t.table.Name)
}

// checkConfig checks that the table config has the table's type, and the bucket count recorded in
// the commit log. Queries use the config to locate keys, so a forged count could hide rows.
func (t *tableCheck) checkConfig() error {
	def, err := clusterstate.DecodeTable(t.table)
	if err != nil {
		return err
	}
	if string(def.Type) != t.table.Type {
		return t.damaged(0, 0, errors.New("the table's type differs from the type in its config"))
	}
	if def.Buckets() != clusterstate.Buckets(t.table) {
		// Blame the commit that last defined the table. If there is none, report the range of all
		// commits.
		commit := t.definedBy[t.table.Id]
		return &ForgeryError{
			First:  cmp.Or(commit, 1),
			Last:   cmp.Or(commit, t.report.Commits),
			Reason: fmt.Sprintf("the bucket count of table %q differs from what the commit recorded", t.table.Name),
		}
	}
	for number, tc := range t.ownCommits {
		if b := schema.BucketOfSeq(tc.FirstSeq); b >= def.Buckets() && !clusterstate.Moved(t.table, number) {
			return forged(number, "bucket %d of table %q is missing", b, t.table.Name)
		}
	}
	return nil
}

// checkPlacement checks that every segment and unsealed block is stored in the bucket that its
// sequence numbers encode, and that this bucket exists. The per-bucket checks then cover every row.
func (t *tableCheck) checkPlacement() error {
	buckets := clusterstate.Buckets(t.table)
	for seg := range t.st.TableSegments(t.table.Id) {
		if b := schema.BucketOfSeq(seg.FirstSeq); clusterstate.Visible(seg) && (b >= buckets || seg.Partition != clusterstate.BucketPartition(t.table, b)) {
			return t.damaged(seg.FirstSeq, clusterstate.SeqCount(seg), fmt.Errorf("segment %s is in the wrong partition", seg.Name))
		}
	}
	for block := range t.st.TableBlocks(t.table.Id) {
		if b := schema.BucketOfSeq(block.FirstSeq); b >= buckets || clusterstate.BlockPartition(block) != clusterstate.BucketPartition(t.table, b) {
			return t.damaged(block.FirstSeq, block.Rows, errors.New("a block of committed rows is stored in the wrong bucket"))
		}
	}
	return nil
}

// bucketCheck verifies the rows of one bucket.
type bucketCheck struct {
	*tableCheck
	rows     expiry.RowVerifier
	open     []*immutable.Segment
	sealed   []*sealedSegment
	unsealed []*pb.Segment
	// rebuilt holds the records of the files that the verifier has built.
	rebuilt []*pb.Segment
}

func (c *bucketCheck) partition() uint32 { return clusterstate.BucketPartition(c.table, c.rows.Bucket) }

func (c *bucketCheck) close() {
	for _, seg := range c.open {
		seg.Release()
	}
	c.open = nil
}

// load opens the bucket's rows.
func (c *bucketCheck) load(ctx context.Context) error {
	if c.Export != nil {
		c.rows.OnBlock = c.exportBlock
	}
	if err := c.checkBounds(); err != nil {
		return err
	}
	for seg := range c.st.PartitionSegments(c.table.Id, c.partition()) {
		if err := c.addSegment(ctx, seg); err != nil {
			return err
		}
	}
	return c.addBlocks(ctx)
}

func (c *bucketCheck) verify(ctx context.Context) error {
	// Verify the rows before the metadata, because a digest identifies the exact commit.
	if err := c.rows.Verify(ctx, clusterstate.AllCommits(nil, slices.Values(c.commits), nil)); err != nil {
		return err
	}
	for _, s := range c.sealed {
		if err := s.compare(ctx); errors.Is(err, errOtherIndexes) {
			// A forger can claim other options too. The result of a receipt uses no stored index.
			if c.Receipt == nil && !c.AllowUnverifiedIndexes {
				return fmt.Errorf("segment %q: %w; pass --allow-unverified-indexes to check everything else", s.record.Name, err)
			}
			c.warn("segment %q: %v", s.record.Name, err)
		} else if err != nil {
			return cmp.Or(ctx.Err(), c.damagedSegment(s.record, err))
		}
	}
	return c.checkRanges()
}

// endSeq returns the sequence number after the bucket's last row. checkBounds verifies it.
func (c *bucketCheck) endSeq() uint64 { return c.st.NextSeq(c.table.Id, c.rows.Bucket) }

// checkRanges checks that the segments divide the bucket's sequence numbers in order. Servers fill the
// unsealed segments from these ranges, so a false range would drop or repeat rows.
func (c *bucketCheck) checkRanges() error {
	next := c.rows.Bucket.FirstSeq()
	for seg := range c.st.PartitionSegments(c.table.Id, c.partition()) {
		if !clusterstate.Visible(seg) {
			continue
		}
		end := seg.FirstSeq + clusterstate.SeqCount(seg)
		valid := next <= seg.FirstSeq && seg.FirstSeq <= end && end <= c.endSeq() && bytes.Equal(seg.StartOffset, clusterstate.WriteOffset(seg.FirstSeq))
		if next = end; seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			valid, next = valid && end == seg.FirstSeq, math.MaxUint64
		} else {
			valid = valid && bytes.Equal(seg.EndOffset, clusterstate.WriteOffset(end))
		}
		switch {
		case !valid:
			return c.damagedSegment(seg, errors.New("the range of row numbers is wrong"))
		case seg.VisibleIndex > c.st.Index || clusterstate.SchemaAt(c.table, seg.SchemaVersion) == nil:
			return c.damagedSegment(seg, errors.New("the segment refers to a log index or schema version that does not exist"))
		case seg.Status < pb.SegmentStatus_SEGMENT_COMMITTED && (seg.HasTime || len(seg.ColumnStats) > 0):
			return c.damagedSegment(seg, errors.New("the segment has statistics but no file"))
		}
	}
	return nil
}

// recordRebuilt describes the bucket to the temporary node: the rebuilt files, followed by an empty
// consuming segment. Nothing is copied from the stored records, so they can neither change the result
// nor make the node wait for rows that do not exist.
func (c *bucketCheck) recordRebuilt(end uint64) {
	slices.SortFunc(c.rebuilt, func(a, b *pb.Segment) int { return cmp.Compare(a.FirstSeq, b.FirstSeq) })
	segs := append(c.rebuilt, &pb.Segment{
		Name: c.nextName(), Status: pb.SegmentStatus_SEGMENT_CONSUMING, FirstSeq: end, SchemaVersion: c.table.SchemaVersion,
	})
	partition := &pb.Partition{TableId: c.table.Id, Id: c.partition(), Opened: true, Written: end, InlineFrom: end}
	c.verified = append(c.verified, &pb.Change{Entity: &pb.Change_Partition{Partition: partition}})
	for i, seg := range segs {
		seg.TableId, seg.Partition, seg.Sequence = c.table.Id, partition.Id, uint64(i)
		seg.StartOffset, seg.CreatedMicros = clusterstate.WriteOffset(seg.FirstSeq), time.Now().UnixMicro()
		if i+1 < len(segs) {
			end := segs[i+1].FirstSeq
			seg.EndOffset, seg.Purged = clusterstate.WriteOffset(end), end-seg.FirstSeq-seg.Rows
		}
		c.verified = append(c.verified, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
	}
}

// ownCommits iterates over the numbers of the table's commits and their changes to the table.
func (t *tableCheck) ownCommits(yield func(uint64, *pb.TableCommit) bool) {
	for _, c := range t.commits {
		for _, tc := range c.Tables {
			if clusterstate.OwnCommit(t.table, tc.TableId, c.Number) && !yield(c.Number, tc) {
				return
			}
		}
	}
}

// checkBounds compares the bucket's row count and the table's retention horizon with the values in
// the commit log. Forging either could hide rows from queries.
func (c *bucketCheck) checkBounds() error {
	b := c.rows.Bucket
	last, written := c.report.Commits, b.FirstSeq()
	var horizon *pb.Removal
	for number, tc := range c.ownCommits {
		if tc.Removal != nil && tc.Removal.Rows == 0 {
			horizon = tc.Removal
		}
		if schema.BucketOfSeq(tc.FirstSeq) != b {
			continue
		}
		if tc.FirstSeq < written || tc.EndSeq < tc.FirstSeq {
			return forged(number, "the commit claims rows of table %q that earlier commits wrote", c.table.Name)
		}
		last, written = number, tc.EndSeq
	}
	if c.endSeq() != written {
		return forged(last, "the row count of table %q differs from what the commit recorded", c.table.Name)
	}
	if h := c.table.Horizon; h.GetCommit() != horizon.GetCommit() || h.GetHasValid() != horizon.GetHasValid() || h.GetValid() != horizon.GetValid() {
		return forged(last, "the retention boundary of table %q differs from what the commit recorded", c.table.Name)
	}
	return nil
}

// damaged returns a ForgeryError for the rows with sequence numbers [first, first+count). The error
// names the commits that wrote those rows.
func (t *tableCheck) damaged(first, count uint64, cause error) error {
	e := &ForgeryError{Reason: fmt.Sprintf("table %q: %v", t.table.Name, cause)}
	positions := clusterstate.NewRowPositions(t.table)
	for _, c := range t.commits {
		tc := clusterstate.StoredRange(t.table, positions.Entries(c), schema.BucketOfSeq(first))
		if max(first, tc.GetFirstSeq()) < min(first+count, tc.GetEndSeq()) {
			e.First, e.Last = cmp.Or(e.First, c.Number), c.Number
		}
	}
	if e.First == 0 {
		e.First, e.Last = 1, t.report.Commits
	}
	return e
}

func (t *tableCheck) damagedSegment(seg *pb.Segment, cause error) error {
	return t.damaged(seg.FirstSeq, clusterstate.SeqCount(seg), fmt.Errorf("segment %s: %w", seg.Name, cause))
}

// nextName returns an unused name for a segment or a file.
func (c *bucketCheck) nextName() string {
	return fmt.Sprintf("%sverified_%d_%d_%d", c.namePrefix, c.table.Id, c.rows.Bucket, len(c.open))
}

// buildConfig returns the path and the configuration of the next file that the verifier builds.
func (c *bucketCheck) buildConfig(def *schema.Table, firstSeq uint64) (string, build.Config) {
	meta := &segment.Metadata{
		Name: c.nextName(), Table: c.table.Name, TableID: c.table.Id, Streamed: true, Partition: c.partition(), FirstSeq: firstSeq,
	}
	return filepath.Join(c.localStore(), "segments", meta.Name+".seg"), build.Config{Table: def, Meta: meta, StarTrees: startree.Compiler{}}
}

// openFile opens a file until the bucket is verified.
func (c *bucketCheck) openFile(path string) (*immutable.Segment, error) {
	file, err := immutable.Open(vfs.OS, path, immutable.Options{})
	if err == nil {
		c.open = append(c.open, file)
	}
	return file, err
}

// addRebuilt adds a file that the verifier has built to the rows to verify.
func (c *bucketCheck) addRebuilt(path string, built build.Result) (*immutable.Segment, error) {
	file, err := c.openFile(path)
	if err != nil {
		return nil, err
	}
	if m := built.Metadata; m.NumDocs > 0 {
		c.rebuilt = append(c.rebuilt, &pb.Segment{
			Name: m.Name, Status: pb.SegmentStatus_SEGMENT_DURABLE, FirstSeq: m.FirstSeq, Rows: uint64(m.NumDocs), SchemaVersion: m.SchemaVersion,
			Uri: "file://" + filepath.ToSlash(path), Crc: built.CRC, Bytes: built.Bytes, RowSum: m.RowSum, ColumnStats: segment.EncodeStats(m, nil),
		})
	}
	return file, c.rows.AddSegment(file)
}

func (c *bucketCheck) addSegment(ctx context.Context, seg *pb.Segment) error {
	switch {
	case !clusterstate.Visible(seg):
		return nil
	case len(seg.DeleteBitmaps) > 0:
		return c.damagedSegment(seg, errors.New("a temporal table cannot have deletion markers"))
	case seg.Status != pb.SegmentStatus_SEGMENT_DURABLE:
		c.unsealed = append(c.unsealed, seg)
		return nil
	case seg.Rows == 0 && seg.Uri == "":
		return nil
	}
	path := filepath.Join(c.dir, c.nextName())
	defer os.Remove(path) // the memory mapping stays valid
	if err := c.download(ctx, seg.Uri, path); errors.Is(err, objstore.ErrNotFound) {
		return c.damagedSegment(seg, err)
	} else if err != nil {
		return err
	}
	var misplaced *expiry.MisplacedRowError
	switch err := safego.Call(func() error { return c.rebuild(ctx, seg, path) }); {
	case err == nil, ctx.Err() != nil, errors.As(err, new(*fs.PathError)): // a full local disk is no forgery
		return err
	case errors.Is(err, immutable.ErrTooLarge):
		return fmt.Errorf("table %q: segment %q: %w; %w", c.table.Name, seg.Name, err, errTooLarge)
	case errors.As(err, &misplaced):
		return c.damaged(misplaced.Seq, 1, fmt.Errorf("segment %s: %w", seg.Name, err))
	default:
		return c.damagedSegment(seg, err)
	}
}

// rebuild builds a new file from the values in a downloaded one.
func (c *bucketCheck) rebuild(ctx context.Context, seg *pb.Segment, downloaded string) error {
	stored, err := c.openFile(downloaded)
	if err != nil {
		return err
	}
	// A small file can claim billions of constant rows, so limit the count before reading any.
	if uint64(stored.NumDocs()) > c.endSeq()-c.rows.Bucket.FirstSeq() {
		return errors.New("the file has more rows than all commits have written")
	}
	if err := stored.CheckDecodedSize(ctx, c.MemoryBytes/columnMemoryDivisor, c.MemoryBytes/segmentMemoryDivisor); err != nil {
		return err
	}
	if err := stored.Check(); err != nil {
		return err
	}
	def, err := clusterstate.DecodeTableAt(c.table, stored.Metadata().SchemaVersion)
	if err != nil {
		return err
	}
	path, cfg := c.buildConfig(def, stored.Metadata().FirstSeq)
	// Any choice of JSON paths gives the same results. Their sub-columns are still computed from the documents.
	cfg.PathsOf = stored.Metadata()
	// A server omits star-trees that are too slow or large, together with their computed dimensions.
	computed, err := stored.Column(segment.ComputedColumnID(0))
	if err != nil {
		return err
	}
	cfg.OmitStarTrees = len(stored.StarTrees()) == 0 && computed == nil
	built, err := build.Segment(ctx, vfs.OS, path, stored, cfg)
	if err != nil {
		return err
	}
	rebuilt, err := c.addRebuilt(path, built)
	c.sealed = append(c.sealed, &sealedSegment{seg, stored, rebuilt})
	return err
}

// keyOf returns the deep store key for a segment's URI. If the deep store was copied, the URI still
// names the original location, so keyOf looks for a suffix of the URI that exists as a key.
func (v *verifier) keyOf(ctx context.Context, uri string) (string, error) {
	if key, err := v.Store.Key(uri); err == nil {
		return key, nil
	}
	for rest, more := uri, true; more; _, rest, more = strings.Cut(rest, "/") {
		if !strings.HasPrefix(rest, "segments/") && !strings.HasPrefix(rest, "loads/") {
			continue
		}
		key, err := v.Store.Key(strings.TrimSuffix(v.Store.URI("x"), "x") + rest)
		if err == nil {
			_, err = v.Store.Head(ctx, key)
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			return key, err
		}
	}
	return "", fmt.Errorf("%s: %w", uri, objstore.ErrNotFound)
}

func (v *verifier) download(ctx context.Context, uri, path string) error {
	key, err := v.keyOf(ctx, uri)
	if err != nil {
		return err
	}
	in, err := v.Store.Get(ctx, key)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// addBlocks adds the unsealed rows. It converts each run of consecutive blocks to a segment.
func (c *bucketCheck) addBlocks(ctx context.Context) error {
	var run blockRun
	for b := range c.st.BucketBlocks(c.table.Id, c.rows.Bucket.FirstSeq()) {
		first, end := b.FirstSeq, b.FirstSeq+b.Rows
		for _, s := range c.sealed {
			if seg := s.record; seg.FirstSeq <= first {
				first = max(first, seg.FirstSeq+clusterstate.SeqCount(seg))
			}
		}
		if first >= end && first > b.FirstSeq {
			continue
		}
		if !c.receives(first, end, b.SchemaVersion) {
			return c.damaged(b.FirstSeq, b.Rows, errors.New("a block of committed rows does not belong to any segment"))
		}
		rows, err := c.readBlock(ctx, b)
		if err != nil {
			return err
		}
		size := column.MemoryBytes(rows.Cols)
		if first != run.end || b.SchemaVersion != run.version || run.bytes+size > c.MemoryBytes/columnMemoryDivisor {
			if err := c.addRun(ctx, run); err != nil {
				return err
			}
			run = blockRun{first: first, version: b.SchemaVersion}
		}
		if run.end = end; first < end {
			run.batches = append(run.batches, rows.Slice(int(first-b.FirstSeq), rows.N))
			run.bytes += size
		}
	}
	return c.addRun(ctx, run)
}

// receives reports whether unsealed segments will hold all of the rows [first, end), with all columns of
// their schema version.
func (c *bucketCheck) receives(first, end uint64, version uint32) bool {
	for _, seg := range c.unsealed {
		switch {
		case seg.FirstSeq > first || seg.SchemaVersion < version:
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING:
			return true
		default:
			first = max(first, seg.FirstSeq+seg.Rows)
		}
	}
	return first >= end
}

// blockRun holds consecutive blocks of rows that are not in a sealed segment yet and have the same
// schema version. The rows have the sequence numbers [first, end).
type blockRun struct {
	first, end uint64
	version    uint32
	batches    []*column.Batch
	bytes      int64 // memory of the batches
}

func (t *tableCheck) readBlock(ctx context.Context, b *pb.WriteBlock) (*column.Batch, error) {
	data, err := t.blocks.Read(ctx, b)
	if errors.Is(err, blockstore.ErrDamaged) || errors.Is(err, segment.ErrCorrupt) {
		return nil, t.damaged(b.FirstSeq, b.Rows, err)
	} else if err != nil {
		return nil, err
	}
	if b.Rows == 0 {
		return &column.Batch{}, nil
	}
	rows, err := rowblock.DecodeWithin(data[:max(0, len(data)-int(b.RejectedBytes))], t.MemoryBytes/columnMemoryDivisor)
	if errors.Is(err, rowblock.ErrTooLarge) {
		return nil, fmt.Errorf("table %q: block %q: %w; %w", t.table.Name, b.Id, err, errTooLarge)
	}
	if err != nil || uint64(rows.N) != b.Rows || b.SkippedRows > 0 { // only partial upserts split their blocks
		return nil, t.damaged(b.FirstSeq, b.Rows, cmp.Or(err, errors.New("a block has the wrong number of rows")))
	}
	return rows, nil
}

func (c *bucketCheck) addRun(ctx context.Context, run blockRun) error {
	if len(run.batches) == 0 {
		return nil
	}
	def, err := clusterstate.DecodeTableAsOf(c.table, run.version)
	if err != nil {
		return c.damaged(run.first, run.end-run.first, err)
	}
	// Use an empty table config, so that the segment builder neither sorts the rows nor builds
	// indexes.
	plain := &schema.Table{ID: def.ID, Name: def.Name, Type: def.Type, Schema: def.Schema, Config: &schema.TableConfig{}}
	path, cfg := c.buildConfig(plain, run.first)
	b, err := build.NewBuilder(cfg)
	if err != nil {
		return err
	}
	for _, rows := range run.batches {
		err := errors.New("the columns of a block do not match the table's schema")
		if slices.EqualFunc(rows.Cols, def.Schema.Fields, func(v *column.Vector, f schema.Field) bool { return v.Type == f.Type }) {
			err = b.Add(rows)
		}
		if err != nil {
			return c.damaged(run.first+uint64(b.Rows()), uint64(rows.N), err)
		}
	}
	built, err := b.Write(ctx, vfs.OS, path)
	if err == nil {
		_, err = c.addRebuilt(path, built)
	}
	return err
}
