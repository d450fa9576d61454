import socket


def handler(event, context):
    return {
        "reads_key": readable("/etc/rubato/key.pem"),
        "interfaces": sorted(name for _, name in socket.if_nameindex()),
    }


def readable(path):
    try:
        with open(path):
            return True
    except OSError:
        return False
