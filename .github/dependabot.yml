# Proposes dependency updates once a week, in one pull request for each entry.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      go: {patterns: ["*"]}

  - package-ecosystem: gomod
    directory: /deploy/tools
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    # Go marks the modules of tool directives as indirect, which Dependabot skips by default.
    allow:
      - dependency-name: github.com/goreleaser/nfpm/v2
        dependency-type: all
      - dependency-name: helm.sh/helm/v3
        dependency-type: all
      - dependency-name: sigs.k8s.io/kubectl-validate
        dependency-type: all
    groups:
      deploy-tools: {patterns: ["*"]}

  - package-ecosystem: npm
    directory: /controller/ui/app
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      console: {patterns: ["*"]}

  - package-ecosystem: npm
    directory: /deploy/aws
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      cdk: {patterns: ["*"]}

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: docker
    directory: /deploy/container
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      image: {patterns: ["*"]}

  - package-ecosystem: pip
    directory: /scripts/build/docs-site
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    groups:
      docs-site: {patterns: ["*"]}

  - package-ecosystem: maven
    directories: [/scripts/compat/glue, /scripts/compat/pinot-clients, /scripts/compat/sketches]
    schedule: {interval: weekly}
    commit-message: {prefix: deps}
    # The compatibility tests compare Alluvium with particular releases of these libraries.
    ignore:
      - dependency-name: "*"
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
    groups:
      compatibility-tests: {patterns: ["*"]}
