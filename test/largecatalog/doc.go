// Package largecatalog checks on live clusters that a provider's catalog works, and measures what it costs at several
// sizes. It has only tests. They judge by results and by ratios between sizes, never by an absolute time.
// `make large-catalog` runs them, and CONTRIBUTING.md lists its variables.
package largecatalog
