package chunk

import (
	"runtime/debug"
	"slices"
	"strings"
)

// invariants reports whether the program was built with the tag invariants. Every chunk is then decoded and compared
// with its samples as soon as it is encoded.
//
// The tag is read from the build information. A build constraint would change the compiled package, so the tests would
// have to compile everything that imports it a second time.
var invariants = hasBuildTag("invariants")

// hasBuildTag reports whether the flag -tags of the program's build included the given tag.
func hasBuildTag(tag string) bool {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return false
	}

	for _, setting := range info.Settings {
		if setting.Key == "-tags" {
			return slices.Contains(strings.Split(setting.Value, ","), tag)
		}
	}
	return false
}
