package exec

import (
	"errors"
	"runtime"
	"testing"
)

func TestRuntimeErrorInWorkerFailsQuery(t *testing.T) {
	var none []error
	err := parallel(t.Context(), 2, 2, func(_, i int) error { return none[i] })
	if _, ok := errors.AsType[runtime.Error](err); !ok {
		t.Errorf("got %v, want a runtime error", err)
	}
}
