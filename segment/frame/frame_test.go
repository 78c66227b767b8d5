package frame

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/segment"
)

func sample() *Writer {
	var w Writer
	w.Uint(300)
	w.Int(-2)
	w.Text("hi")
	w.Array([]byte("ab"), []byte("c"))
	w.Array()
	w.Array([]byte("12345678"))
	return &w
}

func TestStoredLayout(t *testing.T) {
	const rest = "\x38\x00\x00\x00\x00\x00\x00\x00" + "\x09\x00\x00\x00" + "\x01\x00\x00\x00" +
		"\xac\x02\x03\x02hi\x03\x00\x08" + "\x00\x00\x00\x00\x00\x00\x00" + "abc\x00\x00\x00\x00\x00" + "12345678"
	sum := crc32.Checksum([]byte(rest), crc32.MakeTable(crc32.Castagnoli))
	want := append(binary.LittleEndian.AppendUint32([]byte("ALFR"), sum), rest...)
	if w := sample(); !bytes.Equal(w.Bytes(), want) || w.Size() != int64(len(want)) {
		t.Errorf("got %q with size %d, want %q", w.Bytes(), w.Size(), want)
	}
}

func TestRoundTrip(t *testing.T) {
	w := sample()
	data := w.Bytes()
	w.Reset()
	w.Uint(1)
	w.Int(math.MinInt64)
	r, rest, err := Next(append(data, w.Bytes()...), true)
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("%d %d %s %q %q %q", r.Uint(), r.Int(), r.Text(), r.Array(), r.Array(), r.Array())
	if want := `300 -2 hi "abc" "" "12345678"`; got != want || r.Err() != nil {
		t.Errorf("got %s, %v, want %s", got, r.Err(), want)
	}
	r, rest, err = Next(rest, true)
	if err != nil || len(rest) != 0 || r.Count() != 1 || r.Int() != math.MinInt64 {
		t.Errorf("the frame written after Reset differs: error %v, %d bytes left", err, len(rest))
	}
}

func TestCorruptionIsDetected(t *testing.T) {
	data := sample().Bytes()
	for n := range data {
		if _, _, err := Next(data[:n], false); !errors.Is(err, segment.ErrCorrupt) {
			t.Errorf("truncated to %d bytes: %v", n, err)
		}
		for bit := range 8 {
			flipped := bytes.Clone(data)
			flipped[n] ^= 1 << bit
			if _, _, err := Next(flipped, true); !errors.Is(err, segment.ErrCorrupt) {
				t.Errorf("bit %d of byte %d flipped: %v", bit, n, err)
			}
		}
	}
	data[20]++
	if _, _, err := Next(data, false); !errors.Is(err, segment.ErrUnsupported) {
		t.Errorf("newer version: %v", err)
	}
}

func TestOversizedLengthFailsAllLaterReads(t *testing.T) {
	for name, length := range map[string]func(*Reader) int{
		"Count": (*Reader).Count,
		"Text":  func(r *Reader) int { return len(r.Text()) },
		"Array": func(r *Reader) int { return len(r.Array()) },
	} {
		for _, n := range []uint64{2, math.MaxUint64} {
			var w Writer
			w.Uint(n)
			w.Uint(7)
			r, _, err := Next(w.Bytes(), true)
			if err != nil {
				t.Fatal(err)
			}
			if length(r) != 0 || !errors.Is(r.Err(), segment.ErrCorrupt) {
				t.Errorf("%s of length %d: error %v", name, n, r.Err())
			}
			if first := r.Err(); r.Uint() != 0 || r.Int() != 0 || !errors.Is(r.Err(), first) {
				t.Errorf("%s of length %d: reading continued after the error", name, n)
			}
		}
	}
}

func TestWriteReportsErrors(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	// Depending on the buffer size, the error occurs while writing the header, writing the
	// directory or flushing.
	for _, size := range []int{16, 32, 4096} {
		if err := sample().Write(bufio.NewWriterSize(w, size)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("buffer of %d bytes: %v", size, err)
		}
	}
}
