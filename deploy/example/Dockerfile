# The image of the service `example` in compose.yaml.
FROM debian:12-slim
RUN apt-get update -q \
 && apt-get install -q -y --no-install-recommends python3-redis \
 && rm -rf /var/lib/apt/lists/*
COPY writer.py /usr/local/bin/writer.py
USER nobody
ENTRYPOINT ["python3", "-u", "/usr/local/bin/writer.py"]
