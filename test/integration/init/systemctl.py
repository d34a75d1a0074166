#!/usr/bin/python3
"""
Stands in for systemctl on a test's machine, where systemd is not the first process.

It runs a service as the installed unit and its drop-ins say: command line, user, environment, state
directory, readiness, reload, and restart after a failure. It applies neither the sandbox nor the watchdog.
A socket unit only has a state: its service binds the port itself.
`systemctl boot` is its own command, and starts the enabled units.
"""
import os
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from shutil import chown, rmtree

UNITS = Path('/etc/systemd/system')
ENABLED = UNITS / 'multi-user.target.wants'
POLL_INTERVAL_S = 0.02
# The account nobody stands in for DynamicUser=.
DEFAULTS = {'User': 'nobody', 'Group': 'nogroup', 'UMask': '022', 'WorkingDirectory': '/', 'RestartPreventExitStatus': ''}


class Unit:
    def __init__(self, name):
        self.name = Path(name).name.removesuffix('.service') + '.service'
        prefix, at, self.instance = self.name.removesuffix('.service').partition('@')
        self.template = UNITS / f'{prefix}{at}.service'
        if Path(name).is_absolute() and not self.template.exists():
            self.template.symlink_to(name)
        self.runtime = Path('/run/units', self.name)
        self.runtime.mkdir(parents=True, exist_ok=True)
        self.process = None
        self.is_stopping = False

    def values(self, setting):
        drop_ins = [*UNITS.glob(f'{self.template.name}.d/*.conf'), *UNITS.glob(f'{self.name}.d/*.conf')]
        lines = [line for file in [self.template, *drop_ins] for line in file.read_text().splitlines()]
        values = [line.split('=', 1)[1] for line in lines if line.startswith(f'{setting}=')]
        return [value.replace('%i', self.instance).replace('%S', '/var/lib').replace('%d', str(self.runtime)) for value in values]

    def value(self, setting):
        return [DEFAULTS.get(setting), *self.values(setting)][-1]

    def variables(self):
        return dict(word.split('=', 1) for value in self.values('Environment') for word in shlex.split(value))

    def read(self, field):
        file = self.runtime / field
        return file.read_text() if file.exists() else ''

    def write(self, field, value):
        (self.runtime / 'new').write_text(str(value))
        (self.runtime / 'new').rename(self.runtime / field)

    def is_active(self):
        return self.read('state') == 'active'

    def is_supervised(self):
        return self.read('state') not in ('', 'inactive')

    def enable(self):
        ENABLED.mkdir(exist_ok=True)
        (ENABLED / self.name).unlink(missing_ok=True)
        (ENABLED / self.name).symlink_to(self.template)
        return True

    def disable(self):
        (ENABLED / self.name).unlink(missing_ok=True)
        return True

    def start(self):
        """Returns whether the service became ready at its first attempt."""
        if self.is_active():
            return True
        self.stop()
        self.write('state', 'activating')
        with open(f'/var/log/{self.name}', 'a') as journal:
            command = [sys.argv[0], 'supervise', self.name]
            subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=journal, stderr=journal, start_new_session=True)
        while self.read('state') == 'activating':
            time.sleep(POLL_INTERVAL_S)
        return self.is_active()

    def stop(self):
        if self.is_supervised():
            os.kill(int(self.read('supervisor')), signal.SIGTERM)
        while self.is_supervised():
            time.sleep(POLL_INTERVAL_S)
        return True

    def restart(self):
        return self.stop() and self.start()

    def reload(self):
        return self.is_active() and self.run_commands('ExecReload')

    def run_commands(self, setting):
        commands = [value.removeprefix('+').replace('$MAINPID', self.read('MainPID')) for value in self.values(setting)]
        return all(subprocess.call(command, shell=True, env=os.environ | self.variables()) == 0 for command in commands)

    def supervise(self):
        self.write('supervisor', os.getpid())
        signal.signal(signal.SIGTERM, self.on_stop)
        final_statuses = [0, *map(int, self.value('RestartPreventExitStatus').split())]
        try:
            while not self.is_stopping and self.run_once() not in final_statuses:
                self.write('state', 'auto-restart')
                restart_at = time.monotonic() + int(self.value('RestartSec').removesuffix('s'))
                while not self.is_stopping and time.monotonic() < restart_at:
                    time.sleep(POLL_INTERVAL_S)
        finally:
            self.write('state', 'inactive')
        return True

    def on_stop(self, *_):
        self.is_stopping = True
        if self.process is not None:
            self.process.terminate()

    def run_once(self):
        """Runs the service until it ends, and returns its exit status."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications:
            notifications.bind(f'\0{self.name}')
            self.process = self.spawn()
            self.write('MainPID', self.process.pid)
            if self.value('Type') != 'notify':
                self.write('state', 'active')
            while self.process.poll() is None:
                has_message, _, _ = select.select([notifications], [], [], POLL_INTERVAL_S)
                if has_message and b'READY=1' in notifications.recv(4096):
                    self.write('state', 'active')
        self.write('ExecMainStatus', self.process.returncode)
        return self.process.returncode

    def spawn(self):
        user, group = self.value('User'), self.value('Group')
        for name in self.values('StateDirectory'):
            directory = Path('/var/lib', name)
            directory.mkdir(int(self.value('StateDirectoryMode'), 8), parents=True, exist_ok=True)
            chown(directory, user, group)
        for name in self.values('RuntimeDirectory'):
            directory = Path('/run', name)
            rmtree(directory, ignore_errors=True)
            directory.mkdir(parents=True)
            chown(directory, user, group)
        variables = self.variables()
        for file in self.values('EnvironmentFile'):
            variables.update(line.split('=', 1) for line in Path(file).read_text().splitlines())
        for name, file in (value.split(':') for value in self.values('LoadCredential')):
            self.write(name, Path(file).read_text())
        self.run_commands('ExecStartPre')
        command = re.sub(r'\$(\w+)', lambda match: variables.get(match[1], ''), self.value('ExecStart'))
        inherited = {name: os.environ[name] for name in ('PATH', 'NODE_COMPILE_CACHE')}
        return subprocess.Popen(
            shlex.split(command),
            cwd=self.value('WorkingDirectory'),
            env={**inherited, **variables, 'NOTIFY_SOCKET': f'@{self.name}'},
            user=user,
            group=group,
            extra_groups=[],
            umask=int(self.value('UMask'), 8),
        )


def succeeds(arguments):
    os.umask(0o022)
    match [word for word in arguments if word not in ('--quiet', '--value')]:
        case ['daemon-reload'] | ['reset-failed', _]:
            return True
        case ['boot']:
            return all(Unit(link.name).start() for link in ENABLED.glob('shiplog@*'))
        case ['show', '--property', 'MainPID' | 'ExecMainStatus' as field, name]:
            print(Unit(name).read(field))
            return True
        case ['enable' | 'disable', name] if name.endswith('.socket'):
            return True
        case ['start' | 'stop' as verb, name] if name.endswith('.socket'):
            Unit(name).write('state', 'active' if verb == 'start' else 'inactive')
            return True
        case ['is-active', name]:
            return Unit(name).is_active()
        case ['enable' | 'disable' | 'start' | 'stop' | 'restart' | 'reload' | 'supervise' as verb, name]:
            return getattr(Unit(name), verb)()
    sys.exit(f'the stand-in for systemctl does not know: {shlex.join(arguments)}')


sys.exit(0 if succeeds(sys.argv[1:]) else 1)
