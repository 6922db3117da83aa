package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/engine"
)

// versionFile is the source of the version of the binary, the packages, the image and the chart.
//
//go:embed VERSION
var versionFile string

// The Makefile sets these through the linker, and `go install` leaves them empty. version overrides versionFile.
var version, commit string

// release returns the semantic version of this program.
func release() string { return cmp.Or(version, strings.TrimSpace(versionFile)) }

// builtFrom returns the commit or the module version of the source, or "unknown". It distinguishes the builds
// between two releases.
func builtFrom() string {
	var module string
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		module = info.Main.Version
	}
	return cmp.Or(commit, module, "unknown")
}

// versionText identifies the binary on its first line. The second line has the feature level, which
// determines whether the binary can open a data directory.
func versionText() string {
	return fmt.Sprintf("strandline %s %s %s/%s\nmaximum feature level: %d\nbuilt from: %s",
		release(), runtime.Version(), runtime.GOOS, runtime.GOARCH, engine.LevelNewest, builtFrom())
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version and the maximum feature level",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), versionText())
			return err
		},
	}
}
