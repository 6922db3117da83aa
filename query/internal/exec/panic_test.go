package exec

import (
	"errors"
	"runtime"
	"testing"
)

func TestRuntimeErrorInWorkerFailsQuery(t *testing.T) {
	var none []error
	ev := &evaluation{workers: 2}
	err := ev.parallel(t.Context(), 2, func(i int) error { return none[i] })
	if _, ok := errors.AsType[runtime.Error](err); !ok {
		t.Errorf("got %v, want a runtime error", err)
	}
}
