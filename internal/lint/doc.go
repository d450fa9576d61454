// Package lint checks the rules of this code base, as tests: which package may import which, what a pure core must not
// use, where the process may exit, which packages may use which technology, and that CI runs every test. It has no code
// to call. It does not check style, because golangci-lint does. The checks parse the source without type checking, so
// they take well under a second. Each error says what to use instead, and why. Each check is tested with source that
// breaks its rule.
package lint
