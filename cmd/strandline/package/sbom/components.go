package main

import (
	"errors"
	"path"
	"regexp"
	"runtime/debug"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/package-url/packageurl-go"
)

// licenseHeading matches the name, version and license of a package in the license file that Vite writes.
var licenseHeading = regexp.MustCompile(`(?m)^## (\S+) - (\d\S*)(?: \((.+)\))?$`)

// goComponents returns the standard library and the modules that are linked into a binary.
func goComponents(info *debug.BuildInfo) []cdx.Component {
	// Vulnerability databases use this name, and the version without its prefix.
	components := []cdx.Component{goComponent("stdlib", strings.TrimPrefix(info.GoVersion, "go"))}

	for _, module := range info.Deps {
		if module.Replace != nil {
			module = module.Replace
		}
		components = append(components, goComponent(module.Path, module.Version))
	}
	return components
}

func goComponent(name, version string) cdx.Component {
	return library(packageurl.TypeGolang, name, version)
}

// npmComponents returns the packages in the license file of the web UI. Unlike the lock file, it has only bundled packages.
func npmComponents(licenses string) ([]cdx.Component, error) {
	var components []cdx.Component
	for _, heading := range licenseHeading.FindAllStringSubmatch(licenses, -1) {
		component := library(packageurl.TypeNPM, heading[1], heading[2])
		if license := heading[3]; license != "" {
			component.Licenses = &cdx.Licenses{{Expression: license}}
		}
		components = append(components, component)
	}

	if len(components) == 0 {
		return nil, errors.New("the license file of the web UI lists no packages; check whether its format has changed")
	}
	return components, nil
}

// library returns a component with the package URL by which scanners look it up.
func library(ecosystem, name, version string) cdx.Component {
	namespace, base := path.Split(name)
	url := packageurl.NewPackageURL(ecosystem, strings.TrimSuffix(namespace, "/"), base, version, nil, "").ToString()

	return cdx.Component{BOMRef: url, Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: url}
}
