// Package figures generates the performance tables of the README, their chart and the CPU times of the sizing page from
// the reports in bench/results. It contains only tests, which fail if any of these is out of date, and which
// `make figures` runs with -rewrite to update them.
package figures
