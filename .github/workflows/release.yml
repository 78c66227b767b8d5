# Publishes a release when a version tag is pushed. CONTRIBUTING.md describes the procedure and the
# repository's settings. The jobs that run the code of dependencies can neither write nor sign.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

env:
  IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
  CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    # This runner image includes buildah, skopeo, helm and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the tag and the repository variables
        run: |
          scripts/build/version.sh "$GITHUB_REF_NAME"
          : "${IMAGE_REPOSITORY:?}" "${CHART_REPOSITORY:?}"
      # A release uses no cache that another workflow could have written.
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - run: make release docs
      - run: scripts/build/release-assemble.sh
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            dist/alluvium*
            dist/image
            dist/SHA256SUMS
          retention-days: 7
      - uses: actions/upload-pages-artifact@v4
        with:
          path: dist/docs
          retention-days: 7

  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write # to create the GitHub release
      id-token: write # to sign with the identity of this workflow
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: dist
      - uses: sigstore/cosign-installer@v4.1.1
      # skopeo, helm and cosign all read Docker's credentials.
      - name: Log in to the registry
        run: docker login --username "$REGISTRY_USER" --password-stdin "${IMAGE_REPOSITORY%%/*}" <<< "$REGISTRY_PASSWORD"
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: scripts/build/release-publish.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

  docs:
    needs: publish
    # A pre-release, such as v0.2.0-rc.1, does not replace the site.
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
