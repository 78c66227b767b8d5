package loadcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/ingest/file"
)

// compressionMagics are the first bytes of gzip, Zstandard, bzip2 and LZ4 data.
var compressionMagics = []string{"\x1f\x8b", "\x28\xb5\x2f\xfd", "BZh", "\x04\x22\x4d\x18"}

// spoolStdin copies standard input to a file in dir and returns the file's path. A load reads its
// input more than once and Parquet needs random access, so a pipe cannot be read directly. If
// format is empty, it is detected from the first bytes.
func spoolStdin(ctx context.Context, stdin io.Reader, dir string, format file.Format) (string, error) {
	var path string
	err := cli.Interruptible(ctx, func() error {
		in := bufio.NewReader(stdin)
		head, err := in.Peek(in.Size())
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		ext, err := stdinExtension(head, format)
		if err != nil {
			return err
		}
		path = filepath.Join(dir, "stdin"+ext)
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, in)
		return errors.Join(err, f.Close())
	})
	if err != nil {
		return "", fmt.Errorf("could not read standard input: %w", err)
	}
	return path, nil
}

// stdinExtension returns the file extension for input that starts with head.
func stdinExtension(head []byte, format file.Format) (string, error) {
	startsWith := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	text := bytes.TrimLeft(head, "\ufeff \t\r\n")
	detected := file.CSV
	switch {
	case len(head) == 0:
		return "", errors.New("the input is empty")
	case format == "" && slices.ContainsFunc(compressionMagics, startsWith):
		return "", errors.New("compressed input requires --format")
	case startsWith("PAR1"):
		detected = file.Parquet
	case startsWith("Obj\x01"):
		detected = file.Avro
	case len(text) > 0 && (text[0] == '{' || text[0] == '['):
		detected = file.JSON
	}
	return "." + string(cmp.Or(format, detected)), nil
}
