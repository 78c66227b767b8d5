package bench

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
)

// datasetFiles is the default number of Parquet files of a dataset, and so its minimum number of
// segments.
const datasetFiles = 4

// datasetVersion invalidates cached datasets. Increment it when a generator's output changes.
const datasetVersion = 1

// openDataset returns the files of a table, and generates them unless they are cached.
func openDataset(cache string, t data.Table, rows int) (*dataset, error) {
	// The path must be absolute, because each engine has its own working directory.
	cache, err := filepath.Abs(cache)
	if err != nil {
		return nil, err
	}
	d := &dataset{Table: t, Rows: rows}
	dir := filepath.Join(cache, t.Set, fmt.Sprintf("%s-%d-rows-v%d", t.Schema.Name, rows, datasetVersion))
	files := filesOf(t)
	for i := range files {
		d.Files = append(d.Files, filepath.Join(dir, fmt.Sprintf("part-%d.parquet", i)))
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := generateDataset(dir, t, rows); err != nil {
			return nil, fmt.Errorf("generating %s: %w", dir, err)
		}
	} else if err != nil {
		return nil, err
	}
	d.Bytes, err = proc.DirBytes(dir)
	return d, err
}

func filesOf(t data.Table) int { return cmp.Or(t.Files, datasetFiles) }

// generateDataset writes the files to a temporary directory and atomically renames it to dir.
func generateDataset(dir string, t data.Table, rows int) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), "making-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	src := t.New(rows)
	files := filesOf(t)
	for i := range files {
		n := rows*(i+1)/files - rows*i/files
		if err := writeFile(filepath.Join(tmp, fmt.Sprintf("part-%d.parquet", i)), t, src, n); err != nil {
			return err
		}
	}
	return os.Rename(tmp, dir)
}

// writeFile writes the given number of rows from src to a Parquet file.
func writeFile(path string, t data.Table, src data.Source, rows int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(data.WriteParquet(f, t.Schema, src, rows), f.Close())
}
