package wiring

import "testing"

func TestReleaseOf(t *testing.T) {
	for module, want := range map[string]string{"v0.316.0": "3.16.0", "v0.300.1": "3.0.1", "v0.55.2": "2.55.2", "(devel)": "(devel)"} {
		if got := releaseOf(module); got != want {
			t.Errorf("%s is %s, got %s", module, want, got)
		}
	}
}
