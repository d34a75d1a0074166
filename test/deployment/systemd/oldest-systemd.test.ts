/** Ubuntu 22.04 has systemd 249. Look a directive or specifier up in that version before you add it here. */
import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { UNIT_PATH } from './unit-file.ts';

const SPECIFIERS = ['%i', '%n', '%S'];
const DIRECTIVES = `
  After AmbientCapabilities CapabilityBoundingSet Description Documentation DynamicUser Environment
  EnvironmentFile ExecReload ExecStart ExecStartPre FreeBind Group IPAddressAllow IPAddressDeny KillMode
  LimitCORE LimitNOFILE ListenStream LoadCredential LockPersonality NoNewPrivileges NotifyAccess PrivateDevices
  PrivateIPC PrivateMounts PrivateTmp PrivateUsers ProcSubset ProtectClock ProtectControlGroups
  ProtectHome ProtectHostname ProtectKernelLogs ProtectKernelModules ProtectKernelTunables ProtectProc
  ProtectSystem ReadWritePaths RemoveIPC Restart RestartPreventExitStatus RestartSec
  RestrictAddressFamilies RestrictNamespaces RestrictRealtime RestrictSUIDSGID RuntimeDirectory
  StartLimitIntervalSec StateDirectory StateDirectoryMode SyslogIdentifier SystemCallArchitectures
  SystemCallErrorNumber SystemCallFilter TimeoutStartSec TimeoutStopSec TriggerLimitIntervalSec Type
  UMask User WantedBy Wants WatchdogSec WorkingDirectory
`.split(/\s+/);

describe('systemd 249', () => {
  const directory = dirname(UNIT_PATH);
  for (const name of readdirSync(directory).filter((each) => /\.(service|socket|conf)$/.test(each))) {
    it(`knows every directive and specifier of ${name}`, () => {
      const settings = readFileSync(join(directory, name), 'utf8').replaceAll(/^#.*/gm, '');
      expect(DIRECTIVES).to.include.members(settings.match(/^\w+(?==)/gm) ?? []);
      expect(SPECIFIERS).to.include.members(settings.match(/%./g) ?? []);
    });
  }
});
