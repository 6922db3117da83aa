package workload

import "testing"

// The benchmark tools are not part of the product, so CI tests them and `make test` does not.
//
//tier:long
func TestMain(m *testing.M) {
	m.Run()
}
