package clusterstate

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ErrCommitRecords is wrapped by the errors for archived commit records that are corrupt or do not
// match their pb.CommitRun summary.
var ErrCommitRecords = errors.New("archived commit records are corrupt")

// maxPackedCommits limits the decompressed size of one page of commit records, in bytes.
const maxPackedCommits = 1 << 30

// commitsPerPage is the number of commits in each pb.CommitPage of a run but the last. It bounds the
// unrelated commits that a reader of one commit must decode.
const commitsPerPage = 32

var (
	commitPacker = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	})
	commitUnpacker = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPackedCommits))
	})
)

// PackCommits archives a non-empty list of consecutive commits. It returns their summary and their
// full records in compressed form.
func PackCommits(list []*pb.Commit) (*pb.CommitRun, []byte, error) {
	z, err := commitPacker()
	if err != nil {
		return nil, nil, err
	}
	packed, options := &pb.PackedCommits{}, protodelim.MarshalOptions{MarshalOptions: proto.MarshalOptions{Deterministic: true}}
	for page := range slices.Chunk(list, commitsPerPage) {
		var records bytes.Buffer
		for _, c := range page {
			bare := proto.CloneOf(c)
			bare.Hash = nil
			if _, err := options.MarshalTo(&records, bare); err != nil {
				return nil, nil, err
			}
		}
		packed.Pages = append(packed.Pages, &pb.CommitPage{Subtrees: subtreesOf(page), Records: z.EncodeAll(records.Bytes(), nil)})
	}
	data, err := options.Marshal(packed)
	return SummarizeCommits(list), data, err
}

// SummarizeCommits returns the summary of a non-empty list of consecutive commits.
func SummarizeCommits(list []*pb.Commit) *pb.CommitRun {
	last := list[len(list)-1]
	r := &pb.CommitRun{First: list[0].Number, Last: last.Number, LastMicros: last.TimeMicros, LastIndex: last.Index, Hash: last.Hash}
	r.Subtrees = subtreesOf(list)
	micros, index := int64(0), uint64(0)
	for _, c := range list {
		r.Times = binary.AppendUvarint(binary.AppendUvarint(r.Times, uint64(c.TimeMicros-micros)), c.Index-index)
		micros, index = c.TimeMicros, c.Index
		for _, t := range c.Tables {
			addToRun(r, c, t)
		}
		r.Definitions = append(r.Definitions, c.Definitions...)
		if c.Token != "" && !c.Streamed {
			r.Tokens = append(r.Tokens, &pb.CommitToken{Token: c.Token, Number: c.Number, Content: CommitContent(c.Tables)})
		}
	}
	r.Charges = chargesOf(r, list)
	return r
}

func addToRun(r *pb.CommitRun, commit *pb.Commit, c *pb.TableCommit) {
	number := commit.Number
	at := slices.IndexFunc(r.Tables, func(t *pb.TableRun) bool {
		return t.TableId == c.TableId && schema.BucketOfSeq(t.FirstSeq) == schema.BucketOfSeq(c.FirstSeq)
	})
	version, first := uint32(0), at < 0
	if first {
		at = len(r.Tables)
		r.Tables = append(r.Tables, &pb.TableRun{TableId: c.TableId, First: number, Last: number, FirstSeq: c.FirstSeq, EndSeq: c.FirstSeq})
	} else {
		marks := r.Tables[at].Marks // never empty, because the table's first commit in r always gets a pb.CommitMark below
		version = marks[len(marks)-1].SchemaVersion
	}
	t := r.Tables[at]
	t.Commits = binary.AppendUvarint(binary.AppendUvarint(t.Commits, number-t.Last), c.EndSeq-t.EndSeq)
	if m := MarkOf(commit, c); first || m.Erased || m.ImportedMicros != 0 || c.Rollback > 0 || c.SchemaVersion != version || c.FirstSeq != t.EndSeq {
		t.Marks = append(t.Marks, m)
	}
	t.Last, t.EndSeq = number, c.EndSeq
}

// MarkOf summarizes what the entry tc of commit c did besides adding rows.
func MarkOf(c *pb.Commit, tc *pb.TableCommit) *pb.CommitMark {
	return &pb.CommitMark{
		Number: c.Number, FirstSeq: tc.FirstSeq, SchemaVersion: tc.SchemaVersion, Rollback: tc.Rollback,
		Erased: tc.Removal.GetErased(), ImportedMicros: c.ImportedMicros,
	}
}

// DecodeCommits decodes the records that PackCommits produced and computes their hashes. It checks
// only that the pages are consistent in themselves.
func DecodeCommits(records []byte) (list []*pb.Commit, _ error) {
	packed := &pb.PackedCommits{}
	if err := proto.Unmarshal(records, packed); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCommitRecords, err)
	}
	for i, page := range packed.Pages {
		commits, err := decodePage(page)
		if err != nil {
			return nil, err
		}
		if len(commits) == 0 || len(list) != i*commitsPerPage || !slices.EqualFunc(subtreesOf(commits), page.Subtrees, bytes.Equal) {
			return nil, fmt.Errorf("%w: page %d has the wrong position or hash", ErrCommitRecords, i)
		}
		list = append(list, commits...)
	}
	return list, nil
}

func decodePage(page *pb.CommitPage) (list []*pb.Commit, _ error) {
	z, err := commitUnpacker()
	if err != nil {
		return nil, err
	}
	data, err := z.DecodeAll(page.Records, nil)
	for in := bytes.NewReader(data); err == nil && in.Len() > 0 && len(list) < commitsPerPage; {
		c := &pb.Commit{}
		err = protodelim.UnmarshalOptions{MaxSize: int64(in.Len())}.UnmarshalFrom(in, c)
		c.Hash = CommitHash(c)
		list = append(list, c)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCommitRecords, err)
	}
	return list, nil
}

// AllCommits iterates over the archived commits in runs and then over the commits in recent. It
// calls read to fetch the records of each run, and stops after the first error.
func AllCommits(runs []*pb.CommitRun, recent iter.Seq[*pb.Commit], read func(*pb.CommitRun) ([]byte, error)) iter.Seq2[*pb.Commit, error] {
	return func(yield func(*pb.Commit, error) bool) {
		for _, r := range runs {
			var list []*pb.Commit
			records, err := read(r)
			if err == nil {
				list, err = UnpackCommits(r, records)
			}
			if err != nil {
				yield(nil, fmt.Errorf("could not read commits %d to %d: %w", r.First, r.Last, err))
				return
			}
			for _, c := range list {
				if !yield(c, nil) {
					return
				}
			}
		}
		for c := range recent {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// UnpackCommits is the inverse of PackCommits. It checks the records against their summary r.
func UnpackCommits(r *pb.CommitRun, records []byte) ([]*pb.Commit, error) {
	list, err := DecodeCommits(records)
	if err != nil {
		return nil, err
	}
	if s := spanOf(r); !s.holds(list) {
		return nil, s.corrupt()
	}
	return list, nil
}

// CommitContent hashes a commit's changes to temporal tables, so that a retry of the commit can be
// recognized. A retry runs the same statements on the same rows, so its row blocks have the same
// digests and the hash is the same.
func CommitContent(tables []*pb.TableCommit) []byte {
	tables = slices.Clone(tables)
	slices.SortStableFunc(tables, func(a, b *pb.TableCommit) int {
		return cmp.Or(cmp.Compare(a.TableId, b.TableId), cmp.Compare(schema.BucketOfSeq(a.FirstSeq), schema.BucketOfSeq(b.FirstSeq)))
	})
	var b []byte
	for _, t := range tables {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(t.TableId)), t.Rollback)
		b = binary.AppendUvarint(b, uint64(len(t.Blocks)))
		for _, x := range t.Blocks {
			b = append(binary.AppendUvarint(b, uint64(len(x.Digest))), x.Digest...)
		}
	}
	sum := sha256.Sum256(b)
	return sum[:]
}

// PastCommit is the number, time (Unix microseconds) and log index of a commit.
type PastCommit struct {
	Number uint64
	Micros int64
	Index  uint64
}

// PastCommits iterates over the archived commits that a pb.CommitRun summarizes.
func PastCommits(r *pb.CommitRun) iter.Seq[PastCommit] {
	return func(yield func(PastCommit) bool) {
		for c := newTimeCursor(r); c.advance() && yield(c.PastCommit); {
		}
	}
}

// PastRows is the range of rows [FirstSeq, EndSeq) that a commit added to a table.
type PastRows struct{ Number, FirstSeq, EndSeq uint64 }

// PastRowsOf iterates over one table's archived commits in t. For each commit, it yields the range
// of row sequence numbers that the commit added.
func PastRowsOf(t *pb.TableRun) iter.Seq[PastRows] {
	return func(yield func(PastRows) bool) {
		for c := newRowCursor(t); c.advance() && yield(c.PastRows); {
		}
	}
}

// next consumes a uvarint from b. On corrupt input it empties b and returns 0.
func next(b *[]byte) uint64 {
	x, n := binary.Uvarint(*b)
	if n <= 0 {
		*b = nil
		return 0
	}
	*b = (*b)[n:]
	return x
}
