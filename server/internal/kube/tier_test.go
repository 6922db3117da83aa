package kube

import "testing"

// These tests link the Kubernetes or cloud libraries, which takes much longer than running them.
//
//tier:long
func TestMain(m *testing.M) {
	m.Run()
}
