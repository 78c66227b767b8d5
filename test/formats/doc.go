// Package formats tests that this build reads the data of every release. See README.md.
package formats
