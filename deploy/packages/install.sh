#!/bin/sh
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
# Prints the next step after a first installation, but not after an upgrade. dpkg passes the action
# and the previous version, and rpm passes the number of installed versions.
case "$1:${2:-}" in
  configure: | 1:)
    echo "To start Alluvium, set ALLUVIUM_ADMIN_PASSWORD in /etc/alluvium/secrets.env and run:"
    echo "  systemctl enable --now alluvium-standalone"
    echo "Then open http://127.0.0.1:9000. For a cluster, see /usr/share/doc/alluvium/deploy/README.md."
    ;;
esac
