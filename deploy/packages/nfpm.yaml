# Defines the deb and rpm packages; scripts/build/release.sh sets the variables. The packages do not start or
# restart services, because components must be upgraded in order (docs/operations/upgrade.md).
name: alluvium
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: database
maintainer: The Alluvium authors
description: "A real-time OLAP database for SQL queries on streaming data"
license: Apache-2.0
recommends: [ca-certificates]
rpm:
  buildhost: reproducible
scripts:
  postinstall: deploy/packages/install.sh
  preremove: deploy/packages/stop.sh
  postremove: deploy/packages/reload.sh
contents:
  - {src: "${FOLDER}/alluvium", dst: /usr/bin/alluvium, expand: true, file_info: {mode: 0755}}
  - {src: deploy/systemd/*.service, dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {src: deploy/packages/standalone.yaml, dst: /etc/alluvium/standalone.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: deploy/packages/secrets.env, dst: /etc/alluvium/secrets.env, type: config|noreplace, file_info: {mode: 0600}}
  # The documentation keeps the layout of the repository, so that its relative links work.
  - {src: deploy/README.md, dst: /usr/share/doc/alluvium/deploy/README.md, file_info: {mode: 0644}}
  - {src: deploy/autoscaling/README.md, dst: /usr/share/doc/alluvium/deploy/autoscaling/README.md, file_info: {mode: 0644}}
  - {src: docs, dst: /usr/share/doc/alluvium/docs, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/alluvium/LICENSE, file_info: {mode: 0644}}
