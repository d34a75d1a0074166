"""
Stands in for systemd's end of NOTIFY_SOCKET: prints each message as a line of JSON, with the process that the kernel says it is
from, and what /healthz answers by then (0: nobody).

    python3 notify-socket.py SOCKET URL
"""
import json
import socket
import struct
import sys
import urllib.error
import urllib.request

CREDENTIALS = struct.Struct('3i')  # pid, uid, gid


def health(url):
    try:
        return urllib.request.urlopen(url).status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


path, url = sys.argv[1:]
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
listener.bind(path)
while True:
    message, ancillary, _, _ = listener.recvmsg(4096, socket.CMSG_SPACE(CREDENTIALS.size))
    pid = next(CREDENTIALS.unpack(data)[0] for _, kind, data in ancillary if kind == socket.SCM_CREDENTIALS)
    print(json.dumps({'assignments': message.decode().split('\n'), 'pid': pid, 'health': health(url)}), flush=True)
