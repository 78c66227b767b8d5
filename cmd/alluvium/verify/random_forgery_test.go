package verify

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

var (
	forgeries   = flag.Int("forgeries", 50, "number of forgeries in TestRandomForgeries")
	forgerySeed = flag.Uint64("forgery-seed", 1, "seed of TestRandomForgeries")
)

// forgeriesPerRestore is the number of forgeries that share a restored cluster, which is slow to start.
const forgeriesPerRestore = 100

// writeIndexedTable creates a table with most encodings and indexes, and a block in the deep store.
func writeIndexedTable(c *cluster) {
	c.run(`
		CREATE TABLE x (id int PRIMARY KEY, n int, s text, d numeric(9, 2), ok bool, tags text[], doc jsonb) WITH SYSTEM VERSIONING
		CREATE INDEX ON x USING range (n)
		CREATE INDEX ON x USING inverted (s)
		CREATE INDEX ON x USING bloom (s)
		PUT INTO x SELECT i, i * 37 % 1000, 's' || i % 5, i / 8.0, nullif(i % 3, 0) = 1, ARRAY['t' || i % 3], jsonb_build_object('a', i % 7 + 0.5) FROM generate_series(1, 300) i`)
	c.seal("x")
	c.run("PUT INTO x (id, s) SELECT 1000, string_agg(md5(i::text), '') FROM generate_series(1, 10000) i")
}

// probes returns queries that read every value, and that the engine can answer from statistics and indexes.
func probes() (queries []string) {
	for _, from := range []string{"a", "b", "x", "b FOR TAG 't1'", "v0 FOR TAG 't4'", "v1", "HISTORY(a)", "HISTORY(b)"} {
		queries = append(queries, "SELECT md5(string_agg(r::text, '' ORDER BY r::text)) FROM (SELECT * FROM "+from+") r")
	}
	for _, table := range []string{"a", "b"} {
		for _, filter := range []string{"true", "id = 5", "id >= 18", "price < 10", "price > 100", "note = '2'", "note IS NULL", "day > '2024-02-28'"} {
			queries = append(queries, "SELECT count(*), min(id), max(price), count(DISTINCT note) FROM "+table+" FOR SYSTEM_TIME ALL WHERE "+filter)
		}
	}
	for _, filter := range []string{"true", "id = 300", "n < 9", "n > 500", "s = 's0'", "s = 's4'", "d > 37", "ok", "'t1' = ANY (tags)", "(doc->>'a')::float8 > 6"} {
		queries = append(queries, "SELECT count(*), sum(id), min(n), max(d) FROM x WHERE "+filter)
	}
	return queries
}

// TestRandomForgeries changes any stored byte or field, signed or not, and repairs the checksums. The
// forgeries that verification accepts accumulate. A cluster that is restored from them must then answer
// as the original did, and a receipt must still verify.
func TestRandomForgeries(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	writeHistory(c, 2)
	c.run("ALTER TABLE b SET (buckets = 3)")
	writeIndexedTable(c)
	var answers []string
	for _, q := range probes() {
		answers = append(answers, must(c.query(q)))
	}
	receipt, home := c.receipt("SELECT count(*), sum(a.price * b.price) FROM a, b FOR TAG 't7', x WHERE a.id = b.id AND x.n = a.id"), c.deep
	opt := c.stop()
	newForger(t, opt, c.deep).write(20) // archive some commits
	authentic, pristine := newForger(t, opt, c.deep), t.TempDir()
	copyDir(pristine, c.deep)
	warnings := must(Run(t.Context(), opt)).Warnings
	authentic.rng = rand.New(rand.NewPCG(*forgerySeed, 0))

	kinds := []func(*forger) (string, func()){(*forger).segmentBytes, (*forger).segmentBytes, (*forger).objectBytes, (*forger).stateField, (*forger).stateField}
	for done, total := 0, *forgeries; done < total; {
		copyDir(c.deep, pristine)
		current, accepted := authentic, []string{}
		for end := min(done+forgeriesPerRestore, total); done < end; done++ {
			f := current.attempt()
			what, undo := kinds[done%len(kinds)](f)
			if r, err := f.verify(); err == nil && slices.Equal(r.Warnings, warnings) {
				current, accepted = f, append(accepted, what)
			} else {
				undo()
			}
		}
		t.Run(fmt.Sprint("up to ", done), func(t *testing.T) {
			t.Logf("%d accepted:\n%s", len(accepted), strings.Join(accepted, "\n"))
			f := current.attempt()
			f.opt.Receipt = receipt
			if _, err := f.verify(); err != nil {
				t.Errorf("receipt: %v", err)
			}
			copyDir(home, c.deep) // the cluster state has absolute URIs
			restored, _ := c.restore(t, home)
			for i, q := range probes() {
				var got string
				testutil.Eventually(t, func() (err error) {
					got, err = restored.query(q)
					return err
				})
				// A forged record can add a notice, for example that a partition has stopped.
				if got != strings.Join(append([]string{answers[i]}, restored.notices...), " ") {
					t.Errorf("%s: got %q, want %q", q, got, answers[i])
				}
			}
		})
	}
}

func copyDir(to, from string) {
	check(os.RemoveAll(to))
	check(os.CopyFS(to, os.DirFS(from)))
}

// verify stores the records and verifies them. Records that do not form a state count as detected,
// because a restore reads them in the same way.
func (f *forger) verify() (*Report, error) {
	var st *state.State
	if err := safego.Call(func() (err error) {
		st, err = state.FromRecords(slices.Values(f.attempt().records))
		return err
	}); err != nil {
		return nil, err
	}
	f.store(st)
	return Run(f.t.Context(), f.opt)
}

// changeByte changes a random byte, usually by one bit, and returns its position.
func (f *forger) changeByte(data []byte) int {
	at := f.rng.IntN(len(data))
	data[at] ^= pick(f, []byte{1, 1 << f.rng.IntN(8), byte(1 + f.rng.IntN(255))})
	return at
}

// editFile replaces the content of an object.
func (f *forger) editFile(key string, edit func([]byte) []byte) (undo func()) {
	path := filepath.Join(f.dir, key)
	write := func(data []byte) {
		check(os.Remove(path)) // the file may be read-only
		check(os.WriteFile(path, data, 0o600))
	}
	original := must(os.ReadFile(path))
	write(edit(slices.Clone(original)))
	return func() { write(original) }
}

// editSegment lets edit change a segment file, of which footer is a part, and then repairs the checksums
// in the file and the copies of its metadata in the cluster state.
func (f *forger) editSegment(seg *pb.Segment, edit func(file, footer []byte, dir *format.Footer)) (undo func()) {
	return f.editFile(must((&verifier{Options: f.opt}).keyOf(f.t.Context(), seg.Uri)), func(data []byte) []byte {
		trailer := must(format.ReadTrailer(data[len(data)-format.TrailerBytes:], uint64(len(data))))
		footer := data[trailer.FooterOffset:][:trailer.FooterLength]
		dir := must(format.ReadFooter(slices.Clone(footer), trailer.FooterOffset))
		edit(data, footer, dir)
		if crc32c.Sum(footer) != trailer.FooterCRC {
			dir, _ = format.ReadFooter(footer, trailer.FooterOffset)
		}
		if dir != nil {
			for _, b := range buffersOf(dir) {
				b.CRC = crc32c.Sum(data[b.Offset:][:b.Length])
			}
			footer = format.AppendFooter(nil, dir)
			m := dir.Meta
			seg.ColumnStats, seg.Rows, seg.RowSum = segment.EncodeStats(m, nil), uint64(m.NumDocs), m.RowSum
			seg.HasTime, seg.MinTime, seg.MaxTime = m.HasTime, m.MinTime, m.MaxTime
		}
		data = slices.Concat(data[:trailer.FooterOffset], footer)
		trailer.FooterLength, trailer.FooterCRC, trailer.FileLength = uint64(len(footer)), crc32c.Sum(footer), uint64(len(data)+format.TrailerBytes)
		data = trailer.Append(data)
		seg.Crc, seg.Bytes = crc32c.Sum(data), uint64(len(data))
		return data
	})
}

func buffersOf(dir *format.Footer) (buffers []*format.Buffer) {
	for i := range dir.Columns {
		for c := &dir.Columns[i]; c != nil; c = c.Child {
			for k := range c.Buffers {
				if c.Buffers[k].Length > 0 {
					buffers = append(buffers, &c.Buffers[k])
				}
			}
		}
	}
	return buffers
}

// segmentBytes changes a byte in a segment file. Much of a file is padding, so it prefers the footer and
// the buffers.
func (f *forger) segmentBytes() (what string, undo func()) {
	table := pick(f, entities(f, (*pb.Change).GetTable))
	seg := pick(f, slices.DeleteFunc(f.sealedSegments(), func(s *pb.Segment) bool { return s.TableId != table.Id }))
	undo = f.editSegment(seg, func(file, footer []byte, dir *format.Footer) {
		name, part := "footer", footer
		if n := f.rng.IntN(10); n == 0 {
			name, part = "file", file[:len(file)-format.TrailerBytes]
		} else if n < 5 {
			b := pick(f, buffersOf(dir))
			name, part = fmt.Sprintf("%v buffer at %d", b.Role, b.Offset), file[b.Offset:][:b.Length]
		}
		what = fmt.Sprintf("segment %s: byte %d of the %s", seg.Name, f.changeByte(part), name)
	})
	return what, undo
}

// objectBytes changes a byte in a block of unsealed rows, in the archived commits or in a checkpoint.
func (f *forger) objectBytes() (what string, undo func()) {
	blocks := entities(f, (*pb.Change).GetWriteBlock)
	if b := pick(f, blocks); len(b.Data) > 0 && f.rng.IntN(2) == 0 {
		return fmt.Sprintf("block %s: byte %d", b.Id, f.changeByte(b.Data)), func() {}
	}
	stored := pick(f, slices.DeleteFunc(blocks, func(b *pb.WriteBlock) bool { return len(b.Data) > 0 })).Location
	key := pick(f, []string{runKey, stored.Object, pick(f, must(attestation.ListCheckpoints(f.t.Context(), f.opt.Store, "", 0)))})
	undo = f.editFile(key, func(data []byte) []byte {
		what = fmt.Sprintf("object %s: byte %d", key, f.changeByte(data))
		if key == stored.Object {
			stored.Crc = crc32c.Sum(data[stored.Offset:][:stored.Bytes])
		}
		return data
	})
	return what, undo
}

// stateField changes a field of any record that describes tables, rows or commits.
func (f *forger) stateField() (what string, undo func()) {
	return f.changeField(pick(f, []protoreflect.ProtoMessage{
		pick(f, entities(f, (*pb.Change).GetTable)), pick(f, entities(f, (*pb.Change).GetPartition)),
		pick(f, entities(f, (*pb.Change).GetSegment)), pick(f, f.sealedSegments()), pick(f, entities(f, (*pb.Change).GetWriteBlock)),
		pick(f, entities(f, (*pb.Change).GetObject)), pick(f, entities(f, (*pb.Change).GetCommit)), pick(f, entities(f, (*pb.Change).GetCommitRun)),
	}).ProtoReflect()), func() {}
}

// changeField changes a random field of m, which may be unset or nested, and describes the change.
func (f *forger) changeField(m protoreflect.Message) string {
	d := m.Descriptor().Fields().Get(f.rng.IntN(m.Descriptor().Fields().Len()))
	name := fmt.Sprint(m.Descriptor().Name(), ".", d.Name())
	switch {
	case name == "Table.disabled" || name == "Table.pause":
		return f.changeField(m) // an operator may stop a table, and its queries then fail
	case m.Has(d) && f.rng.IntN(5) == 0:
		m.Clear(d)
		return name + " cleared"
	case d.IsMap():
		m.Mutable(d).Map().Set(f.otherValue(d.MapKey().Default()).MapKey(), m.Mutable(d).Map().NewValue())
		return name + " extended"
	case d.IsList():
		list := m.Mutable(d).List()
		if list.Len() == 0 {
			list.Append(list.NewElement())
		}
		i := f.rng.IntN(list.Len())
		if d.Message() != nil {
			return name + ": " + f.changeField(list.Get(i).Message())
		}
		list.Set(i, f.otherValue(list.Get(i)))
		return name + " changed"
	case d.Message() != nil:
		return name + ": " + f.changeField(m.Mutable(d).Message())
	}
	before := m.Get(d)
	m.Set(d, f.otherValue(before))
	return fmt.Sprintf("%s: %.60s -> %.60s", name, before, m.Get(d))
}

func (f *forger) otherValue(v protoreflect.Value) protoreflect.Value {
	step := pick(f, []int64{-1, 1, 1 << f.rng.IntN(31)})
	switch x := v.Interface().(type) {
	case protoreflect.EnumNumber:
		return protoreflect.ValueOf(x + pick(f, []protoreflect.EnumNumber{-1, 1, 2}))
	case int32:
		return protoreflect.ValueOf(x + int32(step))
	case uint32:
		return protoreflect.ValueOf(x + uint32(step))
	case int64:
		return protoreflect.ValueOf(x + step)
	case uint64:
		return protoreflect.ValueOf(x + uint64(step))
	case []byte:
		if x = slices.Clone(x); len(x) > 0 {
			f.changeByte(x)
			return protoreflect.ValueOf(x)
		}
	}
	return protoreflect.ValueOf(otherScalar(v.Interface()))
}
