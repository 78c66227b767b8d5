//go:build !linux

package vfs

func populate([]byte) {}

func preferHuge([]byte) {}
