package serversim

import "testing"

// These tests link whole servers, which takes longer than running most of them.
//
//tier:long
func TestMain(m *testing.M) {
	m.Run()
}
