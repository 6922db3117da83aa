package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/stretchr/testify/require"
)

func packageURLs(components []cdx.Component) []string {
	var urls []string
	for _, component := range components {
		urls = append(urls, component.PackageURL)
	}
	return urls
}

func TestGoComponents(t *testing.T) {
	info := &debug.BuildInfo{GoVersion: "go1.27.3", Deps: []*debug.Module{
		{Path: "golang.org/x/net", Version: "v0.65.0"},
		{Path: "example.com/original", Version: "v1.0.0", Replace: &debug.Module{Path: "example.com/fork", Version: "v2.0.0+incompatible"}},
	}}

	require.Equal(t, []string{
		"pkg:golang/stdlib@1.27.3",
		"pkg:golang/golang.org/x/net@v0.65.0",
		"pkg:golang/example.com/fork@v2.0.0%2Bincompatible",
	}, packageURLs(goComponents(info)))
}

func TestNPMComponents(t *testing.T) {
	const licenses = "# Licenses\n\n## @lezer/lr - 1.4.14 (MIT)\n\n## Terms - and conditions\n\n## uplot - 1.6.32\n"

	components, err := npmComponents(licenses)
	require.NoError(t, err)
	require.Equal(t, []string{"pkg:npm/%40lezer/lr@1.4.14", "pkg:npm/uplot@1.6.32"}, packageURLs(components))
	require.Equal(t, &cdx.Licenses{{Expression: "MIT"}}, components[0].Licenses)
	require.Nil(t, components[1].Licenses)

	_, err = npmComponents("# Licenses\n")
	require.ErrorContains(t, err, "lists no packages")
}

// TestWrite describes the binary of this test.
func TestWrite(t *testing.T) {
	binary, err := os.Executable()
	require.NoError(t, err)
	content, err := os.ReadFile(binary)
	require.NoError(t, err)

	var out bytes.Buffer
	require.NoError(t, write(&out, binary, "1.2.3", time.Unix(86400, 0)))
	var bom cdx.BOM
	require.NoError(t, json.Unmarshal(out.Bytes(), &bom))

	require.Equal(t, "1970-01-02T00:00:00Z", bom.Metadata.Timestamp)
	server := bom.Metadata.Component
	require.Equal(t, "pkg:golang/github.com/strandline-db/strandline@v1.2.3", server.PackageURL)
	require.Equal(t, fmt.Sprintf("%x", sha256.Sum256(content)), (*server.Hashes)[0].Value)

	versions := map[string]string{}
	for _, component := range *bom.Components {
		versions[component.Name] = component.Version
	}
	require.Equal(t, strings.TrimPrefix(runtime.Version(), "go"), versions["stdlib"])
	require.Contains(t, versions, "preact")
	require.NotContains(t, versions, "vite", "build tools are not bundled")
}
