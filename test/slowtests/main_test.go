package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSlowTestArgs(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"util/util.go": `package util; import "testing"; func Scale() bool { return testing.Short() }; func Other() {}`,
		"a/a_test.go": `package a; import u "` + module + `/util"
			var size = u.Scale()
			type harness[T any] struct{}
			func (*harness[T]) run() { _ = size }
			func open() *harness[int] { return nil }
			func TestMethod() { open().run() }
			func FuzzVariable() { _ = size }
			func TestFast() { _ = u.Other }`,
		"b/b_test.go":      `package b; func TestBelowMain() {}`,
		"b/main_test.go":   `package b_test; import "testing"; func TestMain() { testing.Short() }`,
		"c/c_test.go":      `package c; func TestFastPackage() {}`,
		"d/tagged_test.go": "//go:build integration\n\n" + `package d; import "testing"; func TestTagged() { testing.Short() }`,
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	root := t.TempDir()
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	args, err := slowTestArgs(root)
	want := "-run=^(FuzzVariable|TestBelowMain|TestMethod)$ " + module + "/a " + module + "/b"
	if got := strings.Join(args, " "); got != want || err != nil {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
