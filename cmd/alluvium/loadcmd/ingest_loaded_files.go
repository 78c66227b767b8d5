package loadcmd

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/ingest/file"
)

// fileFingerprint returns the hashes of a file's location and version (see
// file.Input.Fingerprints), which the controller uses to recognize files that are already loaded.
func fileFingerprint(in file.Input) (string, error) {
	marks, err := in.Fingerprints()
	return fmt.Sprintf("%016x%016x", marks[0], marks[1]), err
}

// skipLoadedFiles fingerprints the inputs and, in append mode, removes those that are already
// loaded. done is true if no input remains.
func (in *ingestion) skipLoadedFiles(ctx context.Context) (done bool, err error) {
	if in.req.Files, err = fingerprintsOf(in.inputs); err != nil {
		return false, err
	}
	in.req.AllowReload = in.opt.again || in.opt.key != ""
	if in.req.Mode != "append" || in.req.AllowReload {
		return false, nil
	}
	known, err := in.c.LoadedFiles(ctx, in.apiName(), in.req.Files)
	if err != nil {
		return false, err
	}
	var inputs []file.Input
	var names []string
	for i, state := range known.Files {
		if state == "loaded" {
			continue
		}
		if state == "changed" {
			fmt.Fprintf(in.out, "note: %s has changed since it was loaded; its rows are appended to those loaded earlier\n", in.inputs[i].Path)
		}
		inputs, names = append(inputs, in.inputs[i]), append(names, in.req.Files[i])
	}
	if len(inputs) == 0 {
		in.nothingToDo(known.Loads)
		return true, nil
	}
	if n := len(in.inputs) - len(inputs); n > 0 {
		fmt.Fprintf(in.out, "skipping %s of %d files that are already loaded\n", cli.FormatCount(int64(n)), len(in.inputs))
	}
	in.inputs, in.req.Files = inputs, names
	return false, nil
}

func (in *ingestion) nothingToDo(loads []rest.LoadInfo) {
	if len(loads) == 1 {
		l := loads[0]
		size := cli.CountOf(l.Rows, "row")
		if l.Segments > 0 { // the loads of a temporal table have none
			size += " in " + cli.CountOf(l.Segments, "segment")
		}
		fmt.Fprintf(in.out, "nothing to do: load %d already loaded these files (%s); use --again to load them again\n", l.ID, size)
		return
	}
	fmt.Fprintf(in.out, "nothing to do: %d earlier runs already loaded these files; use --again to load them again\n", len(loads))
}

func fingerprintsOf(inputs []file.Input) (files []string, err error) {
	files = make([]string, len(inputs))
	for i := range inputs {
		if files[i], err = fileFingerprint(inputs[i]); err != nil {
			return nil, err
		}
	}
	return files, nil
}
