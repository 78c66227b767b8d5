package admincmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// exitChanged is the exit status when apply changed something, or would with --dry-run.
const exitChanged = 2

func newApply() *cobra.Command {
	c := &rest.Client{}
	var files []string
	var dryRun, prune, force bool
	cmd := &cobra.Command{
		Use:   "apply -f DIR",
		Short: "Apply schemas, table configs and settings from files",
		Long: `Apply schemas, table configs, tenants and cluster settings from JSON or YAML files.

Schemas, table configs and tenants use Apache Pinot's format. Settings, rules and schedules go
in a clusterConfigs document. All changes are applied atomically, and objects that already match
the files are not modified.

The exit status is 0 if nothing changed, 2 if something changed (or would change, with
--dry-run), and 1 on error.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			docs, err := readDocuments(files)
			if err != nil {
				return err
			}
			opt := rest.ApplyOptions{DryRun: dryRun, Prune: prune, Force: force}
			if prune && !cli.BoolFlag(cmd, "yes") && !dryRun {
				if err := confirmPrune(cmd, c, docs, opt); err != nil {
					return err
				}
			}
			res, err := c.Apply(cmd.Context(), docs, opt)
			if err != nil {
				return err
			}
			printApplyResult(res, cmd.OutOrStdout())
			if res.Changed {
				return &cli.ExitError{Code: exitChanged}
			}
			return nil
		},
	}
	cli.AddClientFlags(cmd, c)
	f := cmd.Flags()
	f.StringSliceVarP(&files, "file", "f", nil, "file or directory to apply (repeatable)")
	f.BoolVar(&dryRun, "dry-run", false, "show the changes without applying them")
	f.BoolVar(&prune, "prune", false,
		"delete objects that are not defined in the files. An object is deleted only if the files define at least one object of the same kind")
	cli.AddYesFlag(cmd)
	f.BoolVar(&force, "force", false, "allow dropping columns from existing tables")
	cmd.MarkFlagRequired("file")
	return cmd
}

// readDocuments reads the named files, and the JSON and YAML files below the named directories, in
// order. A file may hold several documents.
func readDocuments(paths []string) ([]rest.ApplyDocument, error) {
	var out []rest.ApplyDocument
	for _, root := range paths {
		err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
			kind := strings.ToLower(filepath.Ext(path))
			if err != nil || e.IsDir() || path != root && !slices.Contains([]string{".json", ".yaml", ".yml"}, kind) {
				return err
			}
			raw, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			docs, err := splitDocuments(path, raw)
			out = append(out, docs...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no .json, .yaml or .yml files found in %s", strings.Join(paths, ", "))
	}
	return out, nil
}

// splitDocuments parses the documents of a file. JSON files do not go through the YAML parser,
// which rejects tabs between tokens.
func splitDocuments(path string, raw []byte) ([]rest.ApplyDocument, error) {
	var out []rest.ApplyDocument
	if strings.EqualFold(filepath.Ext(path), ".json") {
		for d := json.NewDecoder(bytes.NewReader(raw)); ; {
			var doc json.RawMessage
			switch err := d.Decode(&doc); {
			case errors.Is(err, io.EOF):
				return out, nil
			case err != nil:
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			out = append(out, rest.ApplyDocument{Source: path, Document: doc})
		}
	}
	for d := yaml.NewDecoder(bytes.NewReader(raw)); ; {
		var doc map[string]any
		err := d.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		var text []byte
		if err == nil {
			text, err = json.Marshal(doc)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if doc != nil {
			out = append(out, rest.ApplyDocument{Source: path, Document: text})
		}
	}
}

func deletesAny(r *rest.ApplyResult) bool {
	for _, t := range r.Objects {
		if t.Action == "delete" {
			return true
		}
	}
	return false
}

func printApplyResult(r *rest.ApplyResult, w io.Writer) {
	verbs := map[string]string{"create": "created", "change": "changed", "delete": "deleted"}
	if r.DryRun {
		verbs = map[string]string{"create": "would be created", "change": "would be changed", "delete": "would be deleted"}
	}
	same := 0
	for _, t := range r.Objects {
		for _, s := range t.Warnings {
			fmt.Fprintf(w, "warning: %s %s: %s\n", t.Kind, t.Name, s)
		}
		if t.Action == "none" {
			same++
			continue
		}
		fmt.Fprintln(w, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", t.Kind, t.Name, verbs[t.Action], t.Note)))
		for _, d := range t.Differences {
			switch {
			case d.From == nil:
				fmt.Fprintf(w, "  + %s: %s\n", d.Path, d.To)
			case d.To == nil:
				fmt.Fprintf(w, "  - %s: %s\n", d.Path, d.From)
			default:
				fmt.Fprintf(w, "  ~ %s: %s -> %s\n", d.Path, d.From, d.To)
			}
		}
	}
	fmt.Fprintf(w, "%d unchanged\n", same)
}

// confirmPrune previews the changes and asks for confirmation if any object would be deleted.
func confirmPrune(cmd *cobra.Command, c *rest.Client, docs []rest.ApplyDocument, opt rest.ApplyOptions) error {
	opt.DryRun = true
	res, err := c.Apply(cmd.Context(), docs, opt)
	if err != nil || !deletesAny(res) {
		return err
	}
	printApplyResult(res, cmd.OutOrStdout())
	return cli.Confirm(cmd, "permanently delete the objects listed above")
}
