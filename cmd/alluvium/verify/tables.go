package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/expiry"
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

// localStore is the directory of the downloaded files, and the deep store of the temporary node.
func (v *verifier) localStore() string { return filepath.Join(v.dir, "deep-store") }

// tableCheck verifies the rows of one table.
type tableCheck struct {
	*verifier
	table  *pb.Table
	blocks *blockstore.Reader
}

func (t *tableCheck) run(ctx context.Context) error {
	if err := cmp.Or(t.checkBucketCount(), t.checkPlacement()); err != nil {
		return err
	}
	t.blocks = blockstore.NewReader(t.Store, t.Keyring)
	defer t.blocks.Close()
	sum := TableReport{Name: t.table.Name}
	for id := range clusterstate.Buckets(t.table) {
		b := &bucketCheck{tableCheck: t, rows: expiry.RowVerifier{Table: t.table, Bucket: id}}
		if err := b.run(ctx); err != nil {
			return err
		}
		sum.Verified, sum.Removed, sum.Uncovered = sum.Verified+b.rows.Verified, sum.Removed+b.rows.Removed, sum.Uncovered+b.rows.Uncovered
	}
	t.report.Tables = append(t.report.Tables, sum)
	return nil
}

// checkBucketCount checks that the bucket count in the table config equals the count recorded in
// the hash chain. Queries use the config to locate keys, so a forged count could hide rows.
func (t *tableCheck) checkBucketCount() error {
	def, err := clusterstate.DecodeTable(t.table)
	if err != nil {
		return err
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
		if b := schema.BucketOfSeq(tc.FirstSeq); b >= def.Buckets() {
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
		if b := schema.BucketOfSeq(seg.FirstSeq); clusterstate.Visible(seg) && (b >= buckets || seg.Partition != b.Partition()) {
			return t.damaged(seg.FirstSeq, clusterstate.SeqCount(seg), fmt.Errorf("segment %s is in the wrong partition", seg.Name))
		}
	}
	for block := range t.st.TableBlocks(t.table.Id) {
		if b := schema.BucketOfSeq(block.FirstSeq); b >= buckets || schema.Bucket(block.Bucket) != b {
			return t.damaged(block.FirstSeq, block.Rows, errors.New("a block of committed rows is stored in the wrong bucket"))
		}
	}
	return nil
}

// bucketCheck verifies the rows of one bucket.
type bucketCheck struct {
	*tableCheck
	rows             expiry.RowVerifier
	open             []*immutable.Segment
	sealed, unsealed []*pb.Segment
}

func (c *bucketCheck) run(ctx context.Context) error {
	defer func() {
		for _, seg := range c.open {
			seg.Release()
		}
	}()
	if c.Export != nil {
		c.rows.OnBlock = c.exportBlock
	}
	if err := c.checkBounds(); err != nil {
		return err
	}
	for seg := range c.st.PartitionSegments(c.table.Id, c.rows.Bucket.Partition()) {
		if err := c.addSegment(ctx, seg); err != nil {
			return err
		}
	}
	if err := c.addBlocks(ctx); err != nil {
		return err
	}
	return c.rows.Verify(ctx, clusterstate.AllCommits(nil, slices.Values(c.commits), nil))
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
// the hash chain. Forging either could hide rows from queries.
func (c *bucketCheck) checkBounds() error {
	b := c.rows.Bucket
	last, written := c.report.Commits, b.FirstSeq()
	var horizon *pb.Removal
	for number, tc := range c.ownCommits {
		if schema.BucketOfSeq(tc.FirstSeq) != b {
			continue
		}
		if last, written = number, tc.EndSeq; tc.Removal != nil && tc.Removal.Rows == 0 {
			horizon = tc.Removal
		}
	}
	if c.st.NextSeq(c.table.Id, b) != written {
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
	for number, tc := range t.ownCommits {
		if max(first, tc.FirstSeq) < min(first+count, tc.EndSeq) {
			e.First, e.Last = cmp.Or(e.First, number), number
		}
	}
	if e.First == 0 {
		e.First, e.Last = 1, t.report.Commits
	}
	return e
}

func (c *bucketCheck) nextPath() string {
	return filepath.Join(c.localStore(), "segments", fmt.Sprintf("%d-%d-%d.seg", c.table.Id, c.rows.Bucket, len(c.open)))
}

func (c *bucketCheck) addFile(path string) (*segment.Metadata, error) {
	file, err := immutable.Open(vfs.OS, path, immutable.Options{VerifyAll: true})
	if err != nil {
		return nil, err
	}
	c.open = append(c.open, file)
	return file.Metadata(), c.rows.AddSegment(file)
}

func (c *bucketCheck) addSegment(ctx context.Context, seg *pb.Segment) error {
	if !clusterstate.Visible(seg) {
		return nil
	}
	damaged := func(err error) error {
		return c.damaged(seg.FirstSeq, clusterstate.SeqCount(seg), fmt.Errorf("segment %s: %w", seg.Name, err))
	}
	if len(seg.DeleteBitmaps) > 0 {
		return damaged(errors.New("a temporal table cannot have deletion markers"))
	}
	local := proto.CloneOf(seg)
	local.Encryption, local.KmsKey, local.EncryptedBy = "", "", ""
	c.verified = append(c.verified, &pb.Change{Entity: &pb.Change_Segment{Segment: local}})
	if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		c.unsealed = append(c.unsealed, seg)
		return nil
	}
	if seg.Rows == 0 && seg.Uri == "" {
		return nil
	}
	path := c.nextPath()
	if err := c.download(ctx, seg.Uri, path); errors.Is(err, objstore.ErrNotFound) {
		return damaged(err)
	} else if err != nil {
		return err
	}
	meta, err := c.addFile(path)
	if e := new(expiry.MisplacedRowError); errors.As(err, &e) {
		return c.damaged(e.Seq, 1, fmt.Errorf("segment %s: %w", seg.Name, err))
	} else if err != nil {
		return damaged(err)
	}
	if meta.FirstSeq != seg.FirstSeq || schema.BucketOfPartition(meta.Partition) != c.rows.Bucket {
		return damaged(errors.New("the segment file and the cluster state disagree on the segment's bucket or first row number"))
	}
	local.Uri, c.sealed = "file://"+filepath.ToSlash(path), append(c.sealed, seg)
	return nil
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
		for _, seg := range c.sealed {
			if seg.FirstSeq <= first {
				first = max(first, seg.FirstSeq+clusterstate.SeqCount(seg))
			}
		}
		if first >= end && first > b.FirstSeq {
			continue
		}
		receives := func(seg *pb.Segment) bool {
			return seg.FirstSeq <= first && (seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || first < seg.FirstSeq+seg.Rows)
		}
		if first < end && !slices.ContainsFunc(c.unsealed, receives) {
			return c.damaged(b.FirstSeq, b.Rows, errors.New("a block of committed rows does not belong to any segment"))
		}
		rows, err := c.readBlock(ctx, b)
		if err != nil {
			return err
		}
		if first != run.end || b.SchemaVersion != run.version {
			if err := c.addRun(ctx, run); err != nil {
				return err
			}
			run = blockRun{first: first, version: b.SchemaVersion}
		}
		if run.end = end; first < end {
			run.batches = append(run.batches, rows.Slice(int(first-b.FirstSeq), rows.N))
		}
	}
	return c.addRun(ctx, run)
}

// blockRun holds consecutive blocks of rows that are not in a sealed segment yet and have the same
// schema version. The rows have the sequence numbers [first, end).
type blockRun struct {
	first, end uint64
	version    uint32
	batches    []*column.Batch
}

func (t *tableCheck) readBlock(ctx context.Context, b *pb.WriteBlock) (*column.Batch, error) {
	data, err := t.blocks.Read(ctx, b)
	if errors.Is(err, blockstore.ErrDamaged) || errors.Is(err, segment.ErrCorrupt) {
		return nil, t.damaged(b.FirstSeq, b.Rows, err)
	} else if err != nil {
		return nil, err
	}
	b = proto.CloneOf(b)
	b.Data, b.Location = data, nil
	if t.Receipt != nil {
		t.verified = append(t.verified, &pb.Change{Entity: &pb.Change_WriteBlock{WriteBlock: b}})
	}
	if b.Rows == 0 {
		return &column.Batch{}, nil
	}
	cols, n, err := rowblock.Decode(b.Data[:max(0, len(b.Data)-int(b.RejectedBytes))])
	if err != nil || uint64(n) != b.Rows {
		return nil, t.damaged(b.FirstSeq, b.Rows, cmp.Or(err, errors.New("a block has the wrong number of rows")))
	}
	rows := &column.Batch{N: n}
	for i := range cols {
		rows.Cols = append(rows.Cols, cols[i].Flatten(0, n))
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
	b, err := build.NewBuilder(build.Config{Table: plain, Meta: &segment.Metadata{Name: "unsealed", Streamed: true, FirstSeq: run.first}})
	if err != nil {
		return err
	}
	for _, rows := range run.batches {
		if err := b.Add(rows); err != nil {
			return c.damaged(run.first+uint64(b.Rows()), uint64(rows.N), err)
		}
	}
	path := c.nextPath()
	if _, err = b.Write(ctx, vfs.OS, path); err == nil {
		_, err = c.addFile(path)
	}
	return err
}
