version: "2"
run:
  # Also check the integration tests, which `make test` does not compile.
  build-tags: [integration]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
linters:
  default: none
  enable: [govet, staticcheck, errorlint, revive, unused, unconvert, godot, depguard]
  settings:
    depguard:
      rules:
        tests-without-testify:
          files: ["$all"]
          deny:
            - pkg: github.com/stretchr/testify
              desc: plain testing with small table helpers
        pgx-in-tests-only:
          files: ["!$test"]
          deny:
            - pkg: github.com/jackc/pgx/v5
              desc: a client, for tests
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: var-naming
  exclusions:
    generated: lax
    paths: [api/pb]
formatters:
  enable: [gofmt]
