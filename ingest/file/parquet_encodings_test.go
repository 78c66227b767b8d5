package file

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/pierrec/lz4/v4"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestEncodings decodes handwritten examples of Parquet encodings that other writers use.
func TestEncodings(t *testing.T) {
	ints := column.New(schema.Int32, 0)
	// 128-value blocks of 4 mini-blocks; first value 7, then deltas of 1.
	b := []byte{0x80, 0x01, 4, 5, 14, 2, 0, 0, 0, 0}
	if err := appendDeltaInts(ints, b, 5); err != nil || ints.Int32s[4] != 11 {
		t.Fatal(err, ints.Int32s)
	}
	text := column.New(schema.Bytea, 0)
	// Lengths 2, 2 (delta 0), then the bytes.
	b = []byte{0x80, 0x01, 4, 2, 4, 0, 0, 0, 0, 0, 'a', 'b', 'c', 'd'}
	if err := appendDeltaStrings(text, b, 2, parquet.Encodings.DeltaLengthByteArray, func(int) error { return nil }); err != nil || string(text.Bytes(1)) != "cd" {
		t.Fatal(err)
	}
	split := column.New(schema.Float32, 0)
	if err := appendSplit(split, []byte{0, 0, 0, 0, 0x80, 0, 0x3f, 0x40}, 2, parquet.Types.Float,
		0); err != nil || split.Float32s[0] != 1 || split.Float32s[1] != 2 {
		t.Fatal(err, split.Float32s)
	}
	ids, top, err := appendHybrid(nil, []byte{6, 5, 3, 0b10_001_000, 0b1_100_011_0, 0b111_110_10}, 3, 11)
	if err != nil || top != 7 || len(ids) != 11 || ids[2] != 5 || ids[3] != 0 || ids[4] != 1 || ids[10] != 7 {
		t.Fatal(err, ids)
	}
}

func TestLZ4Framings(t *testing.T) {
	plain := bytes.Repeat([]byte("strata "), 100)
	block := make([]byte, lz4.CompressBlockBound(len(plain)))
	n, err := lz4.CompressBlock(plain, block, nil)
	if err != nil {
		t.Fatal(err)
	}
	block = block[:n]
	var frame bytes.Buffer
	w := lz4.NewWriter(&frame)
	w.Write(plain) // in-memory writes cannot fail
	w.Close()
	hadoop := binary.BigEndian.AppendUint32(nil, uint32(len(plain)))
	hadoop = append(binary.BigEndian.AppendUint32(hadoop, uint32(len(block))), block...)
	for name, packed := range map[string][]byte{"block": block, "frame": frame.Bytes(), "Hadoop": append(hadoop, hadoop...)} {
		want := plain
		if name == "Hadoop" {
			want = append(append([]byte{}, plain...), plain...)
		}
		out := make([]byte, len(want))
		if err := lz4Any(out, packed); err != nil || !bytes.Equal(out, want) {
			t.Fatalf("%s: %v", name, err)
		}
		if err := lz4Any(out, packed[:len(packed)/2]); err == nil {
			t.Fatalf("%s: truncated input was accepted", name)
		}
	}
}
