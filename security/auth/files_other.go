//go:build !unix

package auth

func fileBudget() int { return defaultSlots }
