package crypt

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// keysIn returns a ring with the cluster key file:a and the key file:b, and their directory.
func keysIn(t testing.TB) (*keyring.Ring, string) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		check(os.WriteFile(filepath.Join(dir, name), bytes.Repeat([]byte(name), 64), 0o600))
	}
	return must(keyring.New(keyring.Config{ClusterKey: "file:a", Dir: dir})), dir
}

func always(form Form, key string) Rule { return func(string) (Form, string) { return form, key } }

const marker = "a text in clear "

func text(n int) []byte { return bytes.Repeat([]byte(marker), n/len(marker)+1)[:n] }

func random(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

var sizes = []int{0, 1, chunkBytes - 1, chunkBytes, chunkBytes + 1, 3 * chunkBytes, batchChunks*chunkBytes + 77}

// writeInPieces creates a file with writes of random sizes.
func writeInPieces(fsys vfs.FS, name string, data []byte, rng *rand.Rand) {
	f := must(fsys.Create(name))
	for len(data) > 0 {
		n := min(len(data), 1+rng.IntN(1<<rng.IntN(20)))
		data = data[must(f.Write(data[:n])):]
	}
	check(errors.Join(f.Sync(), f.Close()))
}

func checkRanges(t *testing.T, what string, want []byte, rng *rand.Rand, read func(p []byte, off int64) error) {
	t.Helper()
	for range 30 {
		off := rng.IntN(len(want) + 1)
		p := make([]byte, rng.IntN(len(want)-off+1))
		if err := read(p, int64(off)); err != nil || !bytes.Equal(p, want[off:][:len(p)]) {
			t.Fatalf("%s of %d bytes: %d bytes at offset %d differ: %v", what, len(want), len(p), off, err)
		}
	}
}

func TestFiles(t *testing.T) {
	ring, _ := keysIn(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for _, form := range []Form{WriteOnce, Appendable} {
		for _, size := range sizes {
			mem, want := vfs.NewMem(), random(size)
			fsys := FS(ring, mem, always(form, ""))
			writeInPieces(fsys, "f", want, rng)
			writeInPieces(fsys, "text", text(size), rng)
			if stored := must(vfs.ReadFile(mem, "text")); bytes.Contains(stored, []byte(marker)) ||
				form == WriteOnce && int64(len(stored)) != StoredBytes(int64(size)) {
				t.Errorf("form %d: %d bytes are stored as %d, or in plaintext", form, size, len(stored))
			}
			f := must(fsys.Open("f"))
			if got := must(vfs.ReadFile(fsys, "f")); !bytes.Equal(got, want) || must(fsys.Stat("f")).Size != int64(size) {
				t.Fatalf("form %d: %d bytes come back as %d", form, size, len(got))
			}
			checkRanges(t, "file", want, rng, func(p []byte, off int64) error { _, err := f.ReadAt(p, off); return err })
			if n, err := f.ReadAt(make([]byte, size+1), 0); n != size || err != io.EOF {
				t.Errorf("beyond the end: %d, %v", n, err)
			}
			m := must(vfs.MapSparse(fsys, "f"))
			checkRanges(t, "mapping", want, rng, func(p []byte, off int64) error {
				err := m.Fill(off, int64(len(p)))
				copy(p, m.Data[off:])
				return err
			})
			check(errors.Join(m.Unmap(), f.Close()))
		}
	}
}

func TestMappingDecryptsOnDemand(t *testing.T) {
	ring, _ := keysIn(t)
	fsys, before := FS(ring, vfs.OS, always(WriteOnce, "")), vfs.OffHeapBytes()
	name := filepath.Join(t.TempDir(), "f")
	check(vfs.WriteFile(fsys, name, random(100*chunkBytes)))
	m := must(vfs.MapSparse(fsys, name))
	check(errors.Join(m.Fill(chunkBytes+5, chunkBytes), m.Fill(chunkBytes, 9)))
	must(m.Pager.ReadAt(make([]byte, 50*chunkBytes), 0))
	if held, lacking := m.Pager.Held(), m.Pager.MissingBytes(0, 4*chunkBytes); held != 2*chunkBytes ||
		lacking != 2*chunkBytes || vfs.OffHeapBytes()-before != held {
		t.Errorf("held %d, lacking %d, counted %d", held, lacking, vfs.OffHeapBytes()-before)
	}
	if check(m.Unmap()); vfs.OffHeapBytes() != before {
		t.Errorf("%d bytes stay counted", vfs.OffHeapBytes()-before)
	}
}

// Bit flips, truncation and reordered chunks are all detected.
func TestWriteOnceCorruption(t *testing.T) {
	ring, _ := keysIn(t)
	mem := vfs.NewMem()
	fsys := FS(ring, mem, always(WriteOnce, ""))
	check(vfs.WriteFile(fsys, "f", text(2*chunkBytes)))
	good := must(vfs.ReadFile(mem, "f"))
	f := func(what string, at int, stored []byte) {
		t.Helper()
		check(vfs.WriteFile(mem, "f", stored))
		_, file := vfs.ReadFile(fsys, "f")
		r, _, stream := decrypting(t.Context(), ring, bytes.NewReader(stored), parseWriteOnce)
		if stream == nil {
			_, stream = io.ReadAll(r)
		}
		if !errors.Is(file, segment.ErrCorrupt) || !errors.Is(stream, segment.ErrCorrupt) {
			t.Errorf("%s at %d: as a file %v, as a stream %v", what, at, file, stream)
		}
	}
	for at := len(magic); at < len(good); at++ {
		if at < headerBytes+20 || at%997 == 0 || at > len(good)-40 {
			flipped := bytes.Clone(good)
			flipped[at] ^= 1 << (at % 8)
			f("flipped", at, flipped)
		}
	}
	for _, chunks := range []int{0, 1, 2} {
		for more := range tagBytes + 2 {
			if at := headerBytes + chunks*storedChunk + more; at < len(good) {
				f("cut", at, good[:at])
			}
		}
	}
	swapped := bytes.Clone(good)
	copy(swapped[headerBytes:], good[headerBytes+storedChunk:][:storedChunk])
	f("swapped", 0, swapped)
}

// A truncated appendable file keeps its complete writes and accepts more.
func TestAppendableTornWrite(t *testing.T) {
	ring, _ := keysIn(t)
	mem := vfs.NewMem()
	fsys := FS(ring, mem, always(Appendable, ""))
	f := must(fsys.Create("f"))
	writes := []string{"one", "two and more", "3"}
	var ends []int64
	for _, w := range writes {
		must(f.Write([]byte(w)))
		ends = append(ends, must(mem.Stat("f")).Size)
	}
	good := must(vfs.ReadFile(mem, "f"))
	for cut := len(magic); cut <= len(good); cut++ {
		for _, zeros := range []int{0, 100} { // a power loss can leave trailing zeros
			if zeros > 0 && (cut < headerBytes || cut < len(good) && good[cut] == 0) {
				continue
			}
			check(vfs.WriteFile(mem, "f", append(good[:cut:cut], make([]byte, zeros)...)))
			want := ""
			for i, w := range writes {
				if ends[i] <= int64(cut) {
					want += w
				}
			}
			before := string(must(vfs.ReadFile(fsys, "f")))
			f := must(fsys.OpenReadWrite("f"))
			must(f.Write([]byte("!")))
			if after := string(must(vfs.ReadFile(fsys, "f"))); before != want || after != want+"!" {
				t.Fatalf("cut at %d with %d zeros: %q, then %q; want %q", cut, zeros, before, after, want)
			}
		}
	}
	good[ends[1]-1] ^= 1
	check(vfs.WriteFile(mem, "f", good))
	if got, err := vfs.ReadFile(fsys, "f"); string(got) != "one" || !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("damaged in the middle: %q, %v", got, err)
	}
}

func TestAppendableMatchesPlainFile(t *testing.T) {
	ring, _ := keysIn(t)
	rng, mem := rand.New(rand.NewPCG(3, 4)), vfs.NewMem()
	fsys := Temporary(ring, mem, Appendable)
	model, f := must(mem.Create("model")), must(fsys.Create("f"))
	for range 200 {
		switch n := rng.IntN(1 << rng.IntN(17)); rng.IntN(4) {
		case 0:
			check(errors.Join(model.Truncate(int64(n)), f.Truncate(int64(n))))
		case 1:
			check(f.Close())
			f = must(fsys.OpenReadWrite("f"))
		default:
			must(model.Write(random(n)))
			must(f.Write(random(n)))
		}
		want := must(vfs.ReadFile(mem, "model"))
		if got := must(io.ReadAll(io.NewSectionReader(f, 0, must(f.Size())))); !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, want %d", len(got), len(want))
		}
	}
}

func TestKeyUnavailable(t *testing.T) {
	ring, dir := keysIn(t)
	mem := vfs.NewMem()
	fsys := FS(ring, mem, always(WriteOnce, "file:b"))
	check(errors.Join(vfs.WriteFile(fsys, "f", text(99)), vfs.WriteFile(mem, "clear", text(99))))
	for name, want := range map[string]bool{"f": false, "clear": true} {
		if must(Outdated(fsys, ring, name)) != want || !must(Outdated(FS(ring, mem, always(WriteOnce, "")), ring, name)) {
			t.Errorf("Outdated returned the wrong result for %s", name)
		}
	}
	check(os.Rename(filepath.Join(dir, "b"), filepath.Join(dir, "away")))
	ring.Check(t.Context(), "file:b")
	_, open := fsys.Open("f")
	_, mapped := vfs.MapSparse(fsys, "f")
	_, made := fsys.Create("f")
	for _, err := range []error{open, mapped, made} {
		if !errors.Is(err, vfs.ErrLocked) || errors.Is(err, os.ErrNotExist) || errors.Is(err, segment.ErrCorrupt) {
			t.Errorf("without its key: %v", err)
		}
	}
	check(os.Rename(filepath.Join(dir, "away"), filepath.Join(dir, "b")))
	ring.Check(t.Context(), "file:b")
	for _, name := range []string{"f", "clear"} {
		if !bytes.Equal(must(vfs.ReadFile(fsys, name)), text(99)) {
			t.Errorf("%s has changed", name)
		}
	}
}

func TestStore(t *testing.T) {
	ring, _ := keysIn(t)
	ctx, rng, requests := t.Context(), rand.New(rand.NewPCG(5, 6)), 0
	inner := objstore.WithHooks(must(objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})), objstore.Hooks{After: func(objstore.Call) { requests++ }})
	a, b := Store(ring, inner, false), Store(ring, inner, true)
	get := func(s objstore.Store, key string) ([]byte, error) {
		r, err := s.Get(ctx, key)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return io.ReadAll(iotest.HalfReader(r))
	}
	// Each iteration overwrites the same object through store a, so store b must detect that its
	// cached encryption header is stale.
	for _, size := range sizes {
		want := random(size)
		kept := must(objstore.PutEncrypted(ctx, a, "o", bytes.NewReader(want), int64(size), "", "", objstore.EncryptedBy("file:b")))
		info := must(b.Head(ctx, "o"))
		if !bytes.Equal(must(get(b, "o")), want) || kept.EncryptedBy != "file:b" || info.EncryptedBy != "file:b" || info.Bytes != int64(size) {
			t.Fatalf("%d bytes: %+v, %+v", size, kept, info)
		}
		checkRanges(t, "object", want, rng, func(p []byte, off int64) error { return b.GetRange(ctx, "o", off, p) })
		if err := b.GetRange(ctx, "o", 0, make([]byte, size+1)); !errors.Is(err, objstore.ErrRange) {
			t.Errorf("beyond the end: %v", err)
		}
		check(a.List(ctx, "o", func(i objstore.Info) error {
			if i.Bytes != int64(size) {
				t.Errorf("listed with %d bytes, not %d", i.Bytes, size)
			}
			return nil
		}))
	}
	if requests = 0; b.GetRange(ctx, "o", 5, make([]byte, 3*chunkBytes)) != nil || requests != 1 {
		t.Errorf("a range costs %d requests", requests)
	}
	check(a.PutIfAbsent(ctx, "text", bytes.NewReader(text(999)), 999))
	if bytes.Contains(must(get(inner, "text")), []byte(marker)) || must(a.Head(ctx, "text")).EncryptedBy != "file:a" {
		t.Error("an object put without a key is not encrypted with the cluster key")
	}
	if err := inner.Put(ctx, "clear", bytes.NewReader(nil), 0, objstore.EncryptedBy("file:a")); !errors.Is(err, objstore.ErrRejected) {
		t.Errorf("a store that does not encrypt is given a key: %v", err)
	}
	check(inner.Put(ctx, "clear", bytes.NewReader(text(5000)), 5000))
	_, refused := get(a, "clear")
	if !bytes.Equal(must(get(b, "clear")), text(5000)) || !errors.Is(refused, segment.ErrCorrupt) || !strings.Contains(refused.Error(), "--accept-clear") {
		t.Errorf("plaintext object: %v", refused)
	}
	checkRanges(t, "object in clear", text(5000), rng, func(p []byte, off int64) error { return b.GetRange(ctx, "clear", off, p) })
}

// A broken connection is not reported as corruption, which would trigger a rewrite.
func TestBrokenStream(t *testing.T) {
	ring, _ := keysIn(t)
	cipher, stored := must(NewLogCipher(t.Context(), ring)), &bytes.Buffer{}
	w := must(cipher.Writer(stored))
	must(w.Write(text(3 * chunkBytes)))
	check(w.Close())
	r, size, err := cipher.Reader(io.NopCloser(io.MultiReader(io.LimitReader(stored, 2*chunkBytes),
		iotest.ErrReader(io.ErrUnexpectedEOF))),
		int64(stored.Len()))
	check(err)
	if _, err := io.ReadAll(r); size != 3*chunkBytes || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("%d bytes, %v", size, err)
	}
}

func TestLogCipher(t *testing.T) {
	ring, dir := keysIn(t)
	cipher := must(NewLogCipher(t.Context(), ring))
	first := must(cipher.Encrypt(text(40), []byte("1")))
	check(os.Remove(filepath.Join(dir, "a")))
	ring.Check(t.Context(), "file:a")
	cipher.left = 0
	second := must(cipher.Encrypt(text(40), []byte("2"))) // works without the master key, because the data key stays cached
	if !bytes.Equal(must(cipher.Decrypt(first, []byte("1"))), text(40)) ||
		!bytes.Equal(must(cipher.Decrypt(second, []byte("2"))), text(40)) || bytes.Contains(first, []byte(marker)) {
		t.Error("messages do not round-trip, or are not encrypted")
	}
	_, moved := cipher.Decrypt(first, []byte("2"))
	_, keyless := (*LogCipher)(nil).Decrypt(first, []byte("1"))
	if !errors.Is(moved, segment.ErrCorrupt) || !errors.Is(keyless, vfs.ErrLocked) {
		t.Errorf("in another place: %v; without a key: %v", moved, keyless)
	}
}

func FuzzRead(f *testing.F) {
	ring, _ := keysIn(f)
	cipher, mem := must(NewLogCipher(context.Background(), ring)), vfs.NewMem()
	for _, form := range []Form{WriteOnce, Appendable} {
		check(vfs.WriteFile(FS(ring, mem, always(form, "")), "f", text(40)))
		f.Add(must(vfs.ReadFile(mem, "f")))
	}
	f.Add(must(cipher.Encrypt(text(40), nil)))
	f.Fuzz(func(t *testing.T, stored []byte) {
		mem := vfs.NewMem()
		check(vfs.WriteFile(mem, "f", stored))
		fsys := FS(ring, mem, always(WriteOnce, ""))
		file, _ := vfs.ReadFile(fsys, "f")
		msg, _ := cipher.Decrypt(stored, nil)
		if Encrypted(stored) && (!bytes.HasPrefix(text(40), file) || !bytes.HasPrefix(text(40), msg)) {
			t.Errorf("decrypted bytes that were never written: %q, %q", file, msg)
		}
		if m, err := vfs.MapSparse(fsys, "f"); err == nil {
			m.Fill(0, int64(len(m.Data)))
			check(m.Unmap())
		}
	})
}

// BenchmarkCold decrypts from the page cache into fresh memory, as a first query does.
func BenchmarkCold(b *testing.B) {
	ring, _ := keysIn(b)
	fsys, name := FS(ring, vfs.OS, always(WriteOnce, "")), filepath.Join(b.TempDir(), "f")
	const size = 64 << 20
	check(vfs.WriteFile(fsys, name, random(size)))
	b.SetBytes(size)
	for b.Loop() {
		m := must(vfs.MapSparse(fsys, name))
		check(errors.Join(m.Fill(0, size), m.Unmap()))
	}
}

func BenchmarkEncrypt(b *testing.B) {
	ring, _ := keysIn(b)
	w, data := must(must(NewLogCipher(b.Context(), ring)).Writer(io.Discard)), random(1<<20)
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() {
		must(w.Write(data))
	}
}
