package mutable

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

var seeds = flag.Uint64("seeds", 2, "random tables that are cut and restored")

// A segment truncated by Cut must produce the same sealed file as the original segment did at that
// position. The files must also match after the remaining rows are appended to both.
func TestCutEqualsEarlier(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 1, *seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 31))
			table, gens := randomTable(r, testutil.ScaleFlag("seeds", 2, 4))
			s, err := New(Config{Name: "t__3__0__x", Table: table, Partition: 3, FirstSeq: 10, StartOffset: "a"})
			if err != nil {
				t.Fatal(err)
			}
			held := []*View{s.Snapshot()}
			for rows := 0; rows < 3*segment.BlockRows/2; {
				b := randomBatch(r, gens, 1+r.IntN(segment.BlockRows/3))
				mustAppend(t, s, b)
				commit := Commit{NextOffset: fmt.Sprintf("b%09d", rows+b.N), Records: uint64(b.N), Rejected: 1,
					Errors: []segment.RowError{{Offset: fmt.Sprint(rows)}}}
				if due := int(MarkDue(10, s.LastMark().Seq)) - 10; due <= rows+b.N {
					commit.Marks = []segment.SeqMark{{Offset: fmt.Sprintf("b%09d", due), Seq: uint64(due + 10)}}
				}
				mustCommit(t, s, commit)
				held = append(held, s.Snapshot())
				rows += b.N
			}
			last, cfg := held[len(held)-1], build.Config{Table: table}
			for range testutil.Scale(1, 3) {
				then := held[r.IntN(len(held))]
				at := then.Position()
				at.Marks, at.Errors = nil, nil
				cut, err := last.Cut(at)
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(sealedBytes(t, then, cfg), sealedBytes(t, cut.Snapshot(), cfg)) {
					t.Fatalf("cut at %d of %d rows: the sealed file differs", at.Rows, last.NumDocs())
				}
				var rest Rows
				for from := at.Rows; from < last.NumDocs(); from += uint32(rest.N) {
					if err := last.ReadRows(from, int(last.NumDocs()-from), &rest); err != nil {
						t.Fatal(err)
					}
					if err := cut.AppendRows(rest); err != nil {
						t.Fatal(err)
					}
				}
				end := last.Position()
				mustCommit(t, cut, Commit{NextOffset: end.NextOffset, Records: end.Records - at.Records, Rejected: end.Rejected - at.Rejected,
					Errors: end.Errors[at.Rejected:], Marks: end.Marks[len(cut.marks):]})
				if !bytes.Equal(sealedBytes(t, last, cfg), sealedBytes(t, cut.Snapshot(), cfg)) {
					t.Fatalf("cut at %d rows and continued to %d: the sealed file differs", at.Rows, last.NumDocs())
				}
			}
		})
	}
}

func TestCutRejectsFuturePosition(t *testing.T) {
	s := newDemo(t)
	mustAppend(t, s, demoBatch(0, 10))
	mustCommit(t, s, Commit{NextOffset: "k", Records: 10})
	for _, at := range []Position{{Rows: 11, NextOffset: "k", Records: 10}, {Rows: 5, NextOffset: "c", Records: 11}, {Rows: 10, NextOffset: "l", Records: 10}} {
		if _, err := s.Snapshot().Cut(at); !errors.Is(err, ErrCut) {
			t.Errorf("cut at %+v: %v", at, err)
		}
	}
}
