// Package probe implements the probe side of the hash joins in a leaf. It joins filtered rows with
// prebuilt hash tables (package join), one chunk at a time, and derives runtime filters that
// package filter applies during the scan.
package probe
