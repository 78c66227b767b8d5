# The image contains a release binary and the CA certificates. `make image` builds it from dist/.
FROM --platform=$BUILDPLATFORM alpine:3.22 AS tree
RUN mkdir -p /tree/etc/ssl/certs /tree/tmp /tree/var/lib/alluvium /tree/var/lib/deep-store \
 && cp /etc/ssl/certs/ca-certificates.crt /tree/etc/ssl/certs/ \
 && echo 'alluvium:x:65532:65532::/var/lib/alluvium:/sbin/nologin' > /tree/etc/passwd \
 && chown 65532:65532 /tree/var/lib/* \
 && chmod 1777 /tree/tmp

FROM scratch
ARG TARGETARCH
COPY --from=tree /tree/ /
COPY linux_${TARGETARCH}/alluvium /usr/bin/alluvium
COPY linux_${TARGETARCH}/LICENSE /usr/share/doc/alluvium/LICENSE
ENV PATH=/usr/bin
ENV ALLUVIUM_DATA_DIR=/var/lib/alluvium
ENV ALLUVIUM_CONTROLLER_ADDR=0.0.0.0:9000 ALLUVIUM_RAFT_ADDR=0.0.0.0:9001 ALLUVIUM_CONTROLLER_GRPC_ADDR=0.0.0.0:9002
ENV ALLUVIUM_BROKER_ADDR=0.0.0.0:8099 ALLUVIUM_PG_ADDR=0.0.0.0:5433
ENV ALLUVIUM_SERVER_ADDR=0.0.0.0:8098 ALLUVIUM_SERVER_HTTP_ADDR=0.0.0.0:8097 ALLUVIUM_MINION_ADDR=0.0.0.0:9514
USER 65532:65532
VOLUME ["/var/lib/alluvium", "/tmp"]
EXPOSE 9000 8099 5433
HEALTHCHECK --interval=10s --timeout=10s --start-period=2m CMD ["alluvium", "health"]
ENTRYPOINT ["alluvium"]
# Instance IDs include the advertised host. A fixed address keeps them stable when the container is
# recreated with a new host name.
CMD ["standalone", "--advertise-host=127.0.0.1"]
