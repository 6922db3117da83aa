package s3

import "testing"

// These tests require S3 servers.
//
//tier:peers
func TestMain(m *testing.M) {
	m.Run()
}
