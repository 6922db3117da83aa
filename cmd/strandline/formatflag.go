package main

import (
	"strings"

	"github.com/spf13/pflag"
)

// formatFlag adds the flag that names a format, in any letter case: JSON, OpenMetrics.
func formatFlag(fl *pflag.FlagSet, at *string, def, help string) {
	*at = def
	fl.Var((*keyword)(at), "format", help)
}

// keyword is the value of such a flag.
type keyword string

// String implements pflag.Value.
func (k *keyword) String() string { return string(*k) }

// Set implements pflag.Value; it never fails.
func (k *keyword) Set(s string) error {
	*k = keyword(strings.ToLower(s))
	return nil
}

// Type implements pflag.Value.
func (k *keyword) Type() string { return "string" }
