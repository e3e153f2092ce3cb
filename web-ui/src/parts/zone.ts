// The time zone of a page: the URL's `zone` parameter, or else the saved preference.
import { useNavigate, useSearch } from "@tanstack/react-router";
import { useCallback } from "react";
import type { Zone } from "../time";
import { changeSettings, useSettings } from "./settings";

export function useZone(): [Zone, (zone: Zone) => void] {
  const { zone: fromUrl } = useSearch({ strict: false });
  const { zone: chosen } = useSettings();
  const navigate = useNavigate();
  const choose = useCallback(
    (zone: Zone) => {
      changeSettings({ zone });
      void navigate({ to: ".", search: (before: object) => ({ ...before, zone }), replace: true });
    },
    [navigate],
  );
  return [fromUrl ?? chosen, choose];
}
