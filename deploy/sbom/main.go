// Command sbom writes a binary's software bill of materials in CycloneDX format. It lists the Go
// modules in the binary's build info and the npm packages of the console. The output has no
// timestamp or serial number, so it is reproducible.
//
// Usage:
//
//	sbom VERSION BINARY PACKAGE-LOCK
package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	URL     string `json:"purl"`
	Hashes  []hash `json:"hashes,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: sbom VERSION BINARY PACKAGE-LOCK")
		os.Exit(2)
	}
	if err := write(os.Stdout, os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

func write(w io.Writer, version, binary, lock string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	raw, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	pages, err := packages(lock)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(raw)
	self := library("golang", info.Main.Path, "v"+version)
	self.Type, self.Hashes = "application", []hash{{"SHA-256", hex.EncodeToString(sum[:])}}
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(map[string]any{
		"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
		"metadata": map[string]any{"component": self}, "components": append(modules(info), pages...),
	})
}

func library(kind, name, version string) component {
	escape := strings.NewReplacer("@", "%40", "+", "%2B").Replace
	return component{Type: "library", Name: name, Version: version, URL: "pkg:" + kind + "/" + escape(name) + "@" + escape(version)}
}

func modules(info *debug.BuildInfo) []component {
	release := strings.TrimPrefix(info.GoVersion, "go")
	// Strip the suffix that lists the enabled GOEXPERIMENT flags.
	if i := strings.IndexAny(release, " -"); i >= 0 {
		release = release[:i]
	}
	out := []component{library("golang", "stdlib", release)}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		out = append(out, library("golang", m.Path, m.Version))
	}
	return out
}

// packages returns the production dependencies in an npm lock file.
func packages(path string) ([]component, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var lock struct {
		Packages map[string]struct {
			Version string
			Dev     bool
		}
	}
	if err := json.Unmarshal(raw, &lock); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	const folder = "node_modules/"
	var out []component
	for _, key := range slices.Sorted(maps.Keys(lock.Packages)) {
		if p, at := lock.Packages[key], strings.LastIndex(key, folder); at >= 0 && !p.Dev {
			out = append(out, library("npm", key[at+len(folder):], p.Version))
		}
	}
	return out, nil
}
