# Made by `bloomish export kubernetes`. Build it here: docker build --tag $image .
FROM python:$python-slim
# The wheel holds the bloomish that has made this file.
COPY $wheel /tmp/
RUN pip install --no-cache-dir /tmp/$wheel
# Add here what your program imports. The next export keeps your lines.
USER 10001
ENTRYPOINT ["bloomish"]
