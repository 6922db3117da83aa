package chunk

import "testing"

func TestAbsentBuildTag(t *testing.T) {
	for _, tag := range []string{"absent", "invariant"} {
		if hasBuildTag(tag) {
			t.Errorf("the build has no tag %q, but it was reported", tag)
		}
	}
}
