// Command sbom prints the software bill of materials of a release binary in CycloneDX format:
//
//	sbom --binary FILE --version 1.2.3 --created SECONDS
//
// It lists the Go standard library and the modules that the binary records, and the npm packages that are bundled in the
// web UI. The output depends only on the arguments and the source tree, so that releases are reproducible.
package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"

	"github.com/strandline-db/strandline/server/web"
)

func main() {
	binary := flag.String("binary", "", "path of the release binary")
	version := flag.String("version", "", "semantic version of the release, such as 1.2.3")
	created := flag.Int64("created", 0, "timestamp of the document, in Unix seconds")
	flag.Parse()

	if err := write(os.Stdout, *binary, *version, time.Unix(*created, 0)); err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

// write writes the bill of materials of the binary at path.
func write(w io.Writer, path, version string, created time.Time) error {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return err
	}
	checksum, err := fileChecksum(path)
	if err != nil {
		return err
	}

	licenses, err := web.Licences()
	if err != nil {
		return err
	}
	packages, err := npmComponents(string(licenses))
	if err != nil {
		return err
	}
	components := append(goComponents(info), packages...)

	server := goComponent(info.Main.Path, "v"+version)
	server.Type = cdx.ComponentTypeApplication
	server.Hashes = &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: checksum}}

	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Timestamp: created.UTC().Format(time.RFC3339), Component: &server}
	bom.Components = &components

	// More scanners read version 1.6 than the library's latest.
	encoder := cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true)
	return encoder.EncodeVersion(bom, cdx.SpecVersion1_6)
}

// fileChecksum returns the SHA-256 hash of a file in hexadecimal.
func fileChecksum(path string) (string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}

	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:]), nil
}
