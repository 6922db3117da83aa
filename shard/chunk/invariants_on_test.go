//go:build invariants

package chunk

import "testing"

func TestTagEnablesInvariants(t *testing.T) {
	if !invariants {
		t.Error("the checks are disabled in a build with the tag invariants")
	}
}
