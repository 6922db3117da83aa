package main

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/engine"
)

// version is set by the linker (see the Makefile). `go install` sets none: see release.
var version string

// release returns the version of this program: as the linker was told it, or else that of the
// module, which Go records when it is asked for a version.
func release() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return releaseFrom(version, info.Main.Version)
}

func releaseFrom(linked, module string) string {
	if module == "(devel)" { // built from a checkout
		module = ""
	}
	return cmp.Or(linked, module, "dev")
}

// versionText identifies the binary on its first line. The second line has the feature level, which
// determines whether the binary can open a data directory.
func versionText() string {
	return fmt.Sprintf("strandline %s %s %s/%s\nmaximum feature level: %d", release(), runtime.Version(), runtime.GOOS, runtime.GOARCH, engine.LevelNewest)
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
