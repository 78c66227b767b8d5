# `make lint` runs these linters.
version: "2"
run:
  # Also check the integration tests, which `make test` does not compile.
  build-tags: [integration, grpcnotrace]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: none
  enable: [govet, staticcheck, errorlint, revive, unused, unconvert, godot, depguard]
  settings:
    staticcheck:
      # The defaults of the staticcheck command. QF checks are refactoring hints for editors, and
      # revive covers the naming and comment checks.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    depguard:
      rules:
        tests-without-testify:
          files: ["$all"]
          deny:
            - pkg: github.com/stretchr/testify
              desc: use the standard testing package
        # The pgx driver is slow to compile, so the production binary uses only its pgconn package.
        pgx-in-tests-only:
          files: ["!$test", "!**/bench/**", "!**/test/clustertest/**", "!**/temporaltest/**"]
          list-mode: lax
          allow: [github.com/jackc/pgx/v5/pgconn]
          deny:
            - pkg: github.com/jackc/pgx/v5
              desc: only tests and benchmarks use the full driver; use pgconn
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: var-naming
  exclusions:
    generated: lax
    paths: [api/pb]
    rules:
      # Tests assert that an error is returned unwrapped, and format errors that may be nil.
      - path: _test\.go
        linters: [errorlint]
      # The field names are those of the Kinesis wire format.
      - path: kinesisfake/
        text: var-naming
formatters:
  enable: [gofmt]
